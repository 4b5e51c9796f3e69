//! Section `[rest]` of `agent.toml`: the address of the REST API, and who may use it.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Section `[rest]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rest {
    /// Address and port to listen on.
    #[serde(default = "default_rest_listen")]
    pub listen: String,
    /// The `host:port` at which the other members, HAProxy and operators reach the API.
    pub advertise: String,
    /// What remote plaintext clients may request if TLS is enabled. Local clients may request anything.
    #[serde(default)]
    pub clear: Clear,
    /// Whether TLS clients need a certificate.
    #[serde(default)]
    pub verify_client: VerifyClient,
    /// Networks from which changes are accepted, in addition to this host and the agents. If empty, all networks.
    #[serde(default)]
    #[schemars(with = "Vec<String>")]
    pub allowlist: Vec<IpNet>,
}

/// The endpoints that are available without TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Clear {
    /// All endpoints.
    #[default]
    Everything,
    /// Only health checks, whose status code shows whether the member is the primary or can serve reads.
    Checks,
    /// No endpoint.
    Nothing,
}

/// Whether clients need a certificate. The values are Patroni's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum VerifyClient {
    /// No certificate is requested. Any client may read the status, and changes need the password.
    None,
    /// A certificate from the CA replaces the read-only password, and an agent's certificate the other one.
    #[default]
    Optional,
    /// A client without a certificate from the CA is rejected.
    Required,
}

fn default_rest_listen() -> String {
    "0.0.0.0:8008".into()
}
