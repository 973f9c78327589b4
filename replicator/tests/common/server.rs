//! The sockets of a model database.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::{Request as HttpRequest, Response as HttpResponse};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use proto::config::DATABASE_SOCKET;
use proto::frame::header;
use proto::routes;
use proto::v1::database_server::DatabaseServer;
use replicator::config::Config;
use replicator::peer::client::DATABASE_ERROR_HEADER;
use replicator::sockets::{Listener, Sockets};
use tokio::task::JoinSet;

use super::database::DatabaseModel;
use super::service::ModelService;

/// A running database.
pub struct ModelServer {
    tasks: JoinSet<()>,
    socket: Option<std::path::PathBuf>,
}

/// Listens on a socket file, or on the configured address.
async fn listen_local(
    config: &Config,
    sockets: &dyn Sockets,
) -> (Box<dyn Listener>, Option<std::path::PathBuf>) {
    let address = &config.cluster.database_grpc_addr;
    if !address.is_empty() {
        return (sockets.listen(address).await.unwrap(), None);
    }
    let socket = std::path::PathBuf::from(config.cluster.socket_path(DATABASE_SOCKET));
    let listener = replicator::server::bind_unix(&socket).unwrap();
    (Box::new(listener), Some(socket))
}

impl ModelServer {
    pub async fn start(config: &Config, model: DatabaseModel, sockets: &dyn Sockets) -> Self {
        model.clock.restart();
        let (local_listener, socket) = listen_local(config, sockets).await;
        let http_listener = sockets.listen(&config.cluster.cluster_addr).await.unwrap();
        let mut tasks = JoinSet::new();
        let grpc_model = model.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = local_listener.accept().await.unwrap();
                let service = DatabaseServer::new(ModelService(grpc_model.clone()))
                    .max_decoding_message_size(64 << 20);
                let service = TowerToHyperService::new(service);
                connections.spawn(async move {
                    let builder = auto::Builder::new(TokioExecutor::new());
                    let _ended = builder
                        .serve_connection(TokioIo::new(stream), service)
                        .await;
                });
            }
        });
        let replicator_addr = config.cluster.replicator_address();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = http_listener.accept().await.unwrap();
                let (model, addr) = (model.clone(), replicator_addr.clone());
                let service = hyper::service::service_fn(move |request| {
                    let (model, addr) = (model.clone(), addr.clone());
                    async move {
                        Ok::<_, std::convert::Infallible>(handle_http(&model, &addr, request).await)
                    }
                });
                connections.spawn(async move {
                    let builder = auto::Builder::new(TokioExecutor::new());
                    let _ended = builder
                        .serve_connection(TokioIo::new(stream), service)
                        .await;
                });
            }
        });
        Self { tasks, socket }
    }

    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        if let Some(socket) = self.socket {
            std::fs::remove_file(socket).unwrap();
        }
    }
}

async fn handle_http(
    model: &DatabaseModel,
    replicator_addr: &str,
    request: HttpRequest<Incoming>,
) -> HttpResponse<Full<Bytes>> {
    let (head, body) = request.into_parts();
    if head.uri.path() == "/cluster/nodes" {
        let own_entry = routes::Node {
            node_id: 0,
            addr: String::new(),
            replicator_addr: replicator_addr.to_string(),
            state: routes::NodeState::Active,
            is_self: true,
            last_heartbeat: 0,
            raft: routes::RaftRole::None,
            db_id: String::new(),
            is_empty: None,
        };
        let list = routes::NodeList {
            replicator: None,
            nodes: vec![own_entry],
        };
        let body = serde_json::to_string(&list).unwrap();
        return HttpResponse::new(Full::new(body.into()));
    }
    if head.uri.path() == "/ping" {
        return HttpResponse::default();
    }
    let body = body.collect().await.unwrap().to_bytes();
    model.requests.fetch_add(1, Ordering::Relaxed);
    let outcome = match model.reject_status.load(Ordering::Relaxed) {
        0 => model.receive(&head.headers, body),
        status => Err((status, 0)),
    };
    let (status, watermark) = match outcome {
        Ok(watermark) => (204, watermark),
        Err(rejection) => rejection,
    };
    let mut builder = HttpResponse::builder().status(status);
    if status == 204 || status == 409 {
        builder = builder.header(header::WATERMARK, watermark);
    }
    if status >= 500 {
        builder = builder.header(DATABASE_ERROR_HEADER, "refused");
    }
    builder.body(Full::default()).unwrap()
}
