//! Reads znodes with ZooKeeper's own client, and so independently of what an agent remembers.

use anyhow::{Context, Result};
use pgha_lab::Host;

const CLIENT: &str = "java -cp '/usr/share/java/*' \
    -Dzookeeper.client.secure=true -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty \
    -Dzookeeper.ssl.keyStore.location=/etc/pgha/tls/zookeeper.pem -Dzookeeper.ssl.keyStore.type=PEM \
    -Dzookeeper.ssl.trustStore.location=/etc/pgha/tls/zookeeper-ca.crt -Dzookeeper.ssl.trustStore.type=PEM \
    org.apache.zookeeper.ZooKeeperMain -server 10.77.0.11:2281";

/// The JSON object in a znode of the cluster, read with the certificate of `host`.
pub(crate) fn get(host: &Host, znode: &str) -> Result<serde_json::Value> {
    let output = host.run(&format!("{CLIENT} get /service/main/{znode} 2> /dev/null"))?;
    let object = output.lines().find(|line| line.starts_with('{'));
    serde_json::from_str(object.unwrap_or_default()).with_context(|| format!("the znode {znode}: {output}"))
}
