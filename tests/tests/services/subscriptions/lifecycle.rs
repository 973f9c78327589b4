//! Which points reach which destination as subscriptions come and go, destinations fail and nodes stop.

use std::net::UdpSocket;

use process_tests::{Client, Cluster, Node, Sandbox, wait};

use super::receiver::Receiver;
use super::{logged_losses, subscribe, subscriber_counter};

fn start_with_database(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node
}

fn write_point(client: &Client, time: u64) {
    client.write("d", &format!("m v=1 {time}"));
}

fn wait_for_lost(client: &Client, count: u64) {
    let line = format!("hyperbytedb_subscription_points_lost_total {count}\n");
    wait::until(&line, || {
        client.get("/metrics").text().contains(&line).then_some(())
    });
}

#[test]
fn write_that_exceeds_the_buffer_reaches_a_busy_destination_with_the_writes_around_it() {
    const LAST: u64 = 20_000;
    let receiver = Receiver::start(204);
    let sandbox = Sandbox::new().with("subscriptions", "buffer_max_mb", "1");
    let node = start_with_database(&sandbox);
    let client = node.client();
    subscribe(client, "s", "ALL", &[&receiver.url]);
    let host = "x".repeat(60);
    let large: String = (2..LAST)
        .map(|time| format!("m,host={host} v=1 {time}\n"))
        .collect();
    assert!(large.len() > 1 << 20);

    receiver.pause(true);
    write_point(client, 1);
    client.write("d", &large);
    write_point(client, LAST);
    receiver.pause(false);

    receiver.wait_for(LAST);
    assert!(receiver.times().into_iter().eq(1..=LAST));
}

/// The subscriptions' buffer has room for only one write that is larger than itself.
#[test]
fn select_into_of_many_narrow_rows_reaches_a_subscription_in_small_requests() {
    const POINTS: u64 = 25_000;
    let receiver = Receiver::start(204);
    let sandbox = Sandbox::new();
    let node = start_with_database(&sandbox);
    let client = node.client();
    let host = "x".repeat(60);
    let lines: String = (1..=POINTS)
        .map(|time| format!("m,host={host} v=1 {time}\n"))
        .collect();
    client.write("d", &lines);
    subscribe(client, "s", "ALL", &[&receiver.url]);

    client.run("SELECT * INTO d..copy FROM d..m GROUP BY *");

    receiver.wait_for(POINTS);
    assert!(receiver.times().into_iter().eq(1..=POINTS));
    for request in receiver.accepted() {
        assert!(request.times.len() < 20_000, "{}", request.times.len());
    }
}

#[test]
fn recreated_subscription_splits_points_between_old_and_new_destination() {
    let (old, new, sandbox) = (Receiver::start(204), Receiver::start(204), Sandbox::new());
    let node = start_with_database(&sandbox);
    let client = node.client();
    old.pause(true);
    write_point(client, 0);
    subscribe(client, "s", "ALL", &[&old.url]);
    (1..=3).for_each(|time| write_point(client, time));
    client.run("DROP SUBSCRIPTION s ON d.autogen");
    subscribe(client, "s", "ALL", &[&new.url]);
    write_point(client, 4);
    new.wait_for(4);
    old.pause(false);
    node.stop();
    assert_eq!((old.times(), new.times()), (vec![1, 2, 3], vec![4]));
}

#[test]
fn renamed_database_is_delivered_under_its_new_name() {
    let (receiver, sandbox) = (Receiver::start(204), Sandbox::new());
    let node = start_with_database(&sandbox);
    let client = node.client();
    subscribe(client, "s", "ALL", &[&receiver.url]);
    write_point(client, 1);
    receiver.wait_for(1);
    client.run("ALTER DATABASE d RENAME TO e");
    // The old name is forwarded, until it is dropped.
    write_point(client, 2);
    client.run("DROP DATABASE d; CREATE DATABASE d");
    write_point(client, 3);
    client.write("e", "m v=1 4");
    client.run("DROP DATABASE e");
    node.stop();
    assert_eq!(receiver.times(), [1, 2, 4]);
    for request in &receiver.accepted()[1..] {
        assert!(request.target.contains("&db=e&"), "{request:?}");
    }
}

#[test]
fn subscription_changes_take_effect_on_all_cluster_nodes_at_once() {
    let cluster = Cluster::start(3);
    cluster.create_database("d");
    let receivers: Vec<Receiver> = (0..12).map(|_| Receiver::start(204)).collect();
    for (round, receiver) in receivers.iter().enumerate() {
        let (admin, writer) = (cluster.client(round % 3), cluster.client((round + 1) % 3));
        subscribe(admin, "s", "ALL", &[&receiver.url]);
        write_point(writer, round as u64);
        admin.run("DROP SUBSCRIPTION s ON d.autogen");
        write_point(writer, 100);
    }
    for (round, receiver) in receivers.iter().enumerate() {
        receiver.wait_for(round as u64);
        assert_eq!(receiver.times(), [round as u64]);
    }
}

#[test]
fn shutdown_delivers_queued_points_and_pending_udp_batch() {
    let receiver = Receiver::start(204);
    let sandbox = Sandbox::new()
        .with("udp", "enabled", "true")
        .with("udp", "bind_address", "\"127.0.0.1:0\"")
        .with("udp", "database", "\"d\"")
        .with("udp", "batch_timeout", "\"1h\"");
    let node = start_with_database(&sandbox);
    subscribe(node.client(), "s", "ALL", &[&receiver.url]);
    receiver.pause(true);
    (0..20).for_each(|time| write_point(node.client(), time));
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.send_to(b"m v=1 20", sandbox.udp_address()).unwrap();
    node.signal("TERM");
    wait::until("the node waits for its subscribers", || {
        let log = sandbox.log();
        log.contains("delivering queued points").then_some(())
    });
    receiver.pause(false);
    node.wait_stopped();
    assert_eq!(receiver.times(), (0..=20).collect::<Vec<_>>());
    assert_eq!(logged_losses(&sandbox), 0);
}

#[test]
fn shutdown_logs_points_for_stuck_and_failing_destinations() {
    let (stuck, failing) = (Receiver::start(204), Receiver::start(503));
    stuck.pause(true);
    let sandbox = Sandbox::new().with("server", "shutdown_grace_secs", "1");
    let node = start_with_database(&sandbox);
    subscribe(node.client(), "s", "ALL", &[&stuck.url, &failing.url]);
    (0..7).for_each(|time| write_point(node.client(), time));
    node.stop();
    assert_eq!(logged_losses(&sandbox), 14, "{}", sandbox.log());
}

#[test]
fn any_takes_turns_and_moves_on_after_every_failure() {
    let receivers = [204, 404, 400, 500, 204].map(Receiver::start);
    let sandbox = Sandbox::new();
    let node = start_with_database(&sandbox);
    let client = node.client();
    let urls = receivers.each_ref().map(|receiver| receiver.url.as_str());
    subscribe(client, "s", "ANY", &urls);
    for time in 0..6 {
        write_point(client, time);
        wait::until("the point is delivered", || {
            (subscriber_counter(client, "pointsWritten") > time).then_some(())
        });
    }
    assert_eq!(receivers[0].times(), [0, 2, 4]);
    assert_eq!(receivers[4].times(), [1, 3, 5]);
    wait_for_lost(client, 0);
}

#[test]
fn any_keeps_points_for_a_destination_that_is_down_if_the_other_answers_404() {
    let (missing, down, sandbox) = (Receiver::start(404), Receiver::start(503), Sandbox::new());
    let node = start_with_database(&sandbox);
    subscribe(node.client(), "s", "ANY", &[&missing.url, &down.url]);
    write_point(node.client(), 1);
    wait::until("both have failed twice", || {
        (subscriber_counter(node.client(), "writeFailures") >= 4).then_some(())
    });
    down.set_status(204);
    down.wait_for(1);
}

#[test]
fn url_query_is_sent_but_its_credentials_are_not_logged() {
    let receiver = Receiver::start(204);
    let sandbox = Sandbox::new().with("logging", "level", "\"debug\"");
    let node = start_with_database(&sandbox);
    let client = node.client();
    let url = format!("{}/x?u=me&p=hunter2&db=other", receiver.url);
    subscribe(client, "s", "ALL", &[&url]);
    write_point(client, 1);
    receiver.wait_for(1);
    assert_eq!(
        receiver.accepted()[0].target,
        "/x/write?consistency=one&precision=ns&db=d&rp=autogen&u=me&p=hunter2"
    );
    receiver.set_status(401);
    write_point(client, 2);
    wait_for_lost(client, 1);
    let invalid = "CREATE SUBSCRIPTION t ON d.autogen DESTINATIONS ALL 'http://h?p=hunter2'";
    let texts = [
        client.query_error("", invalid),
        client.query("", "SHOW STATS").to_string(),
        client.get("/metrics").text(),
    ];
    node.stop();
    assert_eq!(logged_losses(&sandbox), 1);
    for text in texts.into_iter().chain([sandbox.log()]) {
        assert!(!text.contains("hunter2"), "{text}");
    }
}

#[test]
fn line_too_long_for_udp_is_lost_without_blocking_others() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(wait::DEADLINE)).unwrap();
    let sandbox = Sandbox::new();
    let node = start_with_database(&sandbox);
    let url = format!("udp://{}", socket.local_addr().unwrap());
    subscribe(node.client(), "s", "ALL", &[&url]);
    let text = "x".repeat(40_000);
    let lines = format!("m a=\"{text}\",b=\"{text}\" 1\nm v=1 2");
    node.client().write("d", &lines);
    let mut datagram = [0; 100];
    let length = socket.recv(&mut datagram).unwrap();
    assert_eq!(&datagram[..length], b"m v=1 2\n");
    wait_for_lost(node.client(), 1);
}
