//! Where pgha's HAProxy differs from a stock one in what clients see, for the reference page.

/// The directive as `haproxy.cfg` has it with the default inventory, and its reason.
pub const HAPROXY_DEFAULTS: &[(&str, &str)] = &[
    ("timeout connect 250ms", "A connection to a lost primary is retried soon. 2 s with `timing = \"wide\"`."),
    (
        "retries 20",
        "With the connect timeout, a client waits 5 s for a slow server (3 s with `\"fast\"`, 10 s with `\"wide\"`).",
    ),
    (
        "PGHA_OUTAGE_LIMIT 66",
        "Sessions wait for an unreachable or frozen server for `ttl` plus 60 s, unless another member becomes the primary.",
    ),
    ("option redispatch 1", "Each retry chooses a server again, and so reaches a new primary."),
    (
        "srvtcpka-idle 4s",
        "Probes, 2 s apart, end an idle session once its server's host has rebooted, or after the outage limit. A busy or blocked backend still answers them.",
    ),
    (
        "clitcpka-idle 60s",
        "Six probes, 10 s apart, release the locks and the connection slot of a lost client after 2 minutes. With a virtual IP they are 1 s apart, so that clients notice when it has moved.",
    ),
    ("timeout client-fin 1h", "Frees a connection that PostgreSQL has closed and the client has not."),
    (
        "tcp-request inspect-delay 5s",
        "The first bytes identify a cancel request. PostgreSQL clients send them at once.",
    ),
    (
        "lua.await_primary 40",
        "New clients wait up to 40 s for a primary (60 s with `\"wide\"`, plus `failover_delay`) instead of reconnecting in a loop.",
    ),
    (
        "on-error sudden-death",
        "After a failed connection, one more failed connection or check takes the primary down. Open sessions continue; clients that are still connecting get an error.",
    ),
    ("http-check disable-on-404", "A member that is stopping or lagging gets no new sessions and keeps its open ones."),
    ("balance leastconn", "Sessions are long, so readers go to the standby with the fewest. See `read_balance`."),
    ("max_staleness=20s", "A standby that is further behind gets no new readers. See `max_read_lag`."),
    ("option logasap", "A session is logged when it begins, so that the client of an open session can be found."),
    ("init-addr libc,255.255.255.255", "A host name that does not resolve takes down only that server."),
    (
        "max-spread-checks 1ms",
        "Servers are down after a start or reload until their first check, which therefore runs at once.",
    ),
];
