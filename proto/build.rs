//! Generates code from the service definitions. The protobuf compiler is a library, so nothing has to be installed.

use std::error::Error;

const FILES: [&str; 4] = ["types", "database", "replicator", "peer"];

fn main() -> Result<(), Box<dyn Error>> {
    let paths = FILES.map(|name| format!("hyperbytedb/v1/{name}.proto"));
    for path in &paths {
        println!("cargo:rerun-if-changed=proto/{path}");
    }
    let descriptors = protox::compile(&paths, ["proto"])?;
    tonic_prost_build::configure()
        .build_transport(false)
        .bytes(".hyperbytedb.v1")
        .compile_fds(descriptors)?;
    Ok(())
}
