# Unit tests of the alert rules: promtool test rules pgha.rules.test.yml
# Each alert is checked just before it is due and when it is due. Series have one sample per minute unless a test says otherwise.
rule_files: [pgha.rules.yml]
evaluation_interval: 10s
tests:
  - name: "PghaNoPrimary: the other clusters have a primary"
    interval: 1m
    input_series:
      - series: 'up{job="pgha", scope="main", name="db1"}'
        values: 1 1 0x3
      - series: 'pgha_leader{job="pgha", scope="main", name="db1"}'
        values: 1 1 stale
      - series: 'up{job="pgha", scope="other", name="db1"}'
        values: 1x5
      - series: 'pgha_leader{job="pgha", scope="other", name="db1"}'
        values: 1x5
      - series: 'up{job="pgha", scope="unscraped", name="db1"}'
        values: 0x5
      - series: 'haproxy_backend_active_servers{job="pgha-haproxy", scope="unscraped", name="lb1", proxy="primary"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaNoPrimary, eval_time: 2m50s, exp_alerts: []}
      - alertname: PghaNoPrimary
        eval_time: 3m
        exp_alerts:
          - exp_labels: {scope: main, severity: critical}
            exp_annotations:
              summary: Cluster main has no primary
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghanoprimary

  - name: "PghaMultiplePrimaries: the primary of another cluster does not count"
    interval: 1m
    input_series:
      - series: 'patroni_primary{job="pgha", scope="main", name="db1"}'
        values: 1x5
      - series: 'patroni_primary{job="pgha", scope="main", name="db2"}'
        values: 0 0 1x3
      - series: 'patroni_primary{job="pgha", scope="other", name="db1"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaMultiplePrimaries, eval_time: 2m20s, exp_alerts: []}
      - alertname: PghaMultiplePrimaries
        eval_time: 2m30s
        exp_alerts:
          - exp_labels: {scope: main, severity: critical}
            exp_annotations:
              summary: Several members of cluster main run as a primary
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghamultipleprimaries

  - name: "PghaAgentDown: db2 answers"
    interval: 1m
    input_series:
      - series: 'up{job="pgha", scope="main", name="db1"}'
        values: 1 0x4
      - series: 'up{job="pgha", scope="main", name="db2"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaAgentDown, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaAgentDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, severity: warning}
            exp_annotations:
              summary: Prometheus cannot scrape the agent of main/db1
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghaagentdown

  - name: "PghaNoSynchronousStandby: asynchronous and single-member clusters need none"
    interval: 1m
    input_series:
      - series: 'pgha_synchronous_standbys{job="pgha", scope="main", name="db1"}'
        values: 1 0x4
      - series: 'pgha_synchronous_standbys_wanted{job="pgha", scope="main", name="db1"}'
        values: 1x5
      - series: 'pgha_leader{job="pgha", scope="main", name="db1"}'
        values: 1x5
      - series: 'up{job="pgha", scope="main", name="db1"}'
        values: 1x5
      - series: 'up{job="pgha", scope="main", name="db2"}'
        values: 1x5
      - series: 'pgha_synchronous_standbys{job="pgha", scope="async", name="db1"}'
        values: 0x5
      - series: 'pgha_synchronous_standbys_wanted{job="pgha", scope="async", name="db1"}'
        values: 0x5
      - series: 'pgha_leader{job="pgha", scope="async", name="db1"}'
        values: 1x5
      - series: 'up{job="pgha", scope="async", name="db1"}'
        values: 1x5
      - series: 'up{job="pgha", scope="async", name="db2"}'
        values: 1x5
      - series: 'pgha_synchronous_standbys{job="pgha", scope="single", name="db1"}'
        values: 0x5
      - series: 'pgha_synchronous_standbys_wanted{job="pgha", scope="single", name="db1"}'
        values: 1x5
      - series: 'pgha_leader{job="pgha", scope="single", name="db1"}'
        values: 1x5
      - series: 'up{job="pgha", scope="single", name="db1"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaNoSynchronousStandby, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaNoSynchronousStandby
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, severity: critical}
            exp_annotations:
              summary: Cluster main has no synchronous standby; if commits wait, restore one or run pghactl continue-alone
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghanosynchronousstandby

  - name: "PghaStandbyNotStreaming: the primary and a nostream member do not stream"
    interval: 1m
    input_series:
      - series: 'patroni_postgres_streaming{job="pgha", scope="main", name="db1"}'
        values: 0x9
      - series: 'patroni_primary{job="pgha", scope="main", name="db1"}'
        values: 1x9
      - series: 'patroni_postgres_streaming{job="pgha", scope="main", name="db2"}'
        values: 1 0x8
      - series: 'patroni_primary{job="pgha", scope="main", name="db2"}'
        values: 0x9
      - series: 'patroni_postgres_streaming{job="pgha", scope="main", name="db3"}'
        values: 0x9
      - series: 'patroni_primary{job="pgha", scope="main", name="db3"}'
        values: 0x9
      - series: 'patroni_postgres_running{job="pgha", scope="main", name="db3"}'
        values: 1x9
      - series: 'pgha_tag{job="pgha", scope="main", name="db3", tag="nostream"}'
        values: 1x9
    alert_rule_test:
      - {alertname: PghaStandbyNotStreaming, eval_time: 5m50s, exp_alerts: []}
      - alertname: PghaStandbyNotStreaming
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, name: db2, severity: warning}
            exp_annotations:
              summary: main/db2 is not streaming
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghastandbynotstreaming

  - name: "PghaStandbyNotStreaming: a delayed standby alerts only if it cannot follow"
    interval: 1m
    input_series:
      - series: 'patroni_postgres_streaming{job="pgha", scope="main", name="db2"}'
        values: 0x9
      - series: 'patroni_primary{job="pgha", scope="main", name="db2"}'
        values: 0x9
      - series: 'patroni_postgres_running{job="pgha", scope="main", name="db2"}'
        values: 1x9
      - series: 'pgha_replay_lag_milliseconds{job="pgha", scope="main", name="db2"}'
        values: 3600000x9
      - series: 'pgha_tag{job="pgha", scope="main", name="db2", tag="delay"}'
        values: 1x9
      - series: 'patroni_postgres_streaming{job="pgha", scope="main", name="db3"}'
        values: 0x9
      - series: 'patroni_primary{job="pgha", scope="main", name="db3"}'
        values: 0x9
      - series: 'patroni_postgres_running{job="pgha", scope="main", name="db3"}'
        values: 1x9
      - series: 'pgha_replay_lag_milliseconds{job="pgha", scope="main", name="db3"}'
        values: 3600000x9
      - series: 'pgha_tag{job="pgha", scope="main", name="db3", tag="delay"}'
        values: 1x9
      - series: 'pgha_finding{job="pgha", scope="main", name="db3", code="delayed_standby_kept"}'
        values: 1x9
    alert_rule_test:
      - {alertname: PghaReplicationLag, eval_time: 6m, exp_alerts: []}
      - alertname: PghaStandbyNotStreaming
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, name: db3, severity: warning}
            exp_annotations:
              summary: main/db3 is not streaming
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghastandbynotstreaming

  - name: "PghaReplicationLag: a nostream member waits for the archive"
    interval: 1m
    input_series:
      - series: 'pgha_replay_lag_milliseconds{job="pgha", scope="main", name="db2"}'
        values: 29000 31000x4
      - series: 'pgha_replay_lag_milliseconds{job="pgha", scope="main", name="db3"}'
        values: 90000x5
      - series: 'pgha_tag{job="pgha", scope="main", name="db3", tag="nostream"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaReplicationLag, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaReplicationLag
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, name: db2, severity: warning}
            exp_annotations:
              summary: main/db2 is more than 30 seconds behind the primary
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghareplicationlag

  - name: "PghaMemberNotPromotable: db3 is tagged nofailover"
    interval: 1m
    input_series:
      - series: 'pgha_can_lead{job="pgha", scope="main", name="db2"}'
        values: 1 0x8
      - series: 'pgha_can_lead{job="pgha", scope="main", name="db3"}'
        values: 0x9
      - series: 'pgha_tag{job="pgha", scope="main", name="db3", tag="nofailover"}'
        values: 1x9
    alert_rule_test:
      - {alertname: PghaMemberNotPromotable, eval_time: 5m50s, exp_alerts: []}
      - alertname: PghaMemberNotPromotable
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, name: db2, severity: warning}
            exp_annotations:
              summary: main/db2 cannot be promoted
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghamembernotpromotable

  - name: "PghaZooKeeperServerDown: one member still reaches z2"
    interval: 1m
    input_series:
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z1"}'
        values: 1 0x4
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z2"}'
        values: 1x5
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z3"}'
        values: 1x5
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z1"}'
        values: 1 0x4
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z2"}'
        values: 0x5
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z3"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaZooKeeperServerDown, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaZooKeeperServerDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, server: z1, severity: warning}
            exp_annotations:
              summary: ZooKeeper server z1 of cluster main is not serving
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghazookeeperserverdown

  - name: "PghaZooKeeperNoQuorum: one member is cut off at first"
    interval: 1m
    input_series:
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z1"}'
        values: 0x5
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z2"}'
        values: 1 1 0x3
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z3"}'
        values: 1x5
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z1"}'
        values: 0x5
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z2"}'
        values: 0x5
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z3"}'
        values: 0x5
    alert_rule_test:
      - {alertname: PghaZooKeeperNoQuorum, eval_time: 2m50s, exp_alerts: []}
      - alertname: PghaZooKeeperNoQuorum
        eval_time: 3m
        exp_alerts:
          - exp_labels: {scope: main, severity: critical}
            exp_annotations:
              summary: ZooKeeper of cluster main has no quorum
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghazookeepernoquorum

  - name: "PghaBalancerDown: lb2 answers"
    interval: 1m
    input_series:
      - series: 'up{job="pgha-haproxy", scope="main", name="lb1"}'
        values: 1 0x4
      - series: 'up{job="pgha-haproxy", scope="main", name="lb2"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaBalancerDown, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaBalancerDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, name: lb1, severity: critical}
            exp_annotations:
              summary: Prometheus cannot scrape HAProxy on main/lb1
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghabalancerdown

  - name: "PghaBalancerNoPrimary: there is no primary at first"
    interval: 1m
    input_series:
      - series: 'haproxy_backend_active_servers{job="pgha-haproxy", scope="main", name="lb1", proxy="primary"}'
        values: 0x5
      - series: 'pgha_leader{job="pgha", scope="main", name="db1"}'
        values: 0 0 1x3
    alert_rule_test:
      - {alertname: PghaBalancerNoPrimary, eval_time: 2m50s, exp_alerts: []}
      - alertname: PghaBalancerNoPrimary
        eval_time: 3m
        exp_alerts:
          - exp_labels: {scope: main, name: lb1, severity: critical}
            exp_annotations:
              summary: HAProxy on main/lb1 does not reach the primary
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghabalancernoprimary

  - name: "PghaVirtualIpDown: keepalived is stopped on both balancers"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="virtual_ip_down"}'
        values: _ 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="virtual_ip_degraded"}'
        values: _ 2x6
    alert_rule_test:
      - {alertname: PghaVirtualIpDown, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaVirtualIpDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, code: virtual_ip_down, severity: critical}
            exp_annotations:
              summary: The virtual IP of cluster main does not work (virtual_ip_down)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghavirtualipdown

  - name: "PghaVirtualIpDegraded: keepalived is stopped on both balancers"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="virtual_ip_down"}'
        values: _ 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="virtual_ip_degraded"}'
        values: _ 2x6
    alert_rule_test:
      - {alertname: PghaVirtualIpDegraded, eval_time: 5m50s, exp_alerts: []}
      - alertname: PghaVirtualIpDegraded
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, code: virtual_ip_degraded, severity: warning}
            exp_annotations:
              summary: A balancer of cluster main cannot take over the virtual IP
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghavirtualipdegraded

  - name: "PghaPoolerNotServing: the password lookup fails"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="pooler_logins_fail"}'
        values: _ 2x4
    alert_rule_test:
      - {alertname: PghaPoolerNotServing, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaPoolerNotServing
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, code: pooler_logins_fail, severity: critical}
            exp_annotations:
              summary: Pooled clients of cluster main are not served (pooler_logins_fail)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghapoolernotserving

  - name: "PghaPoolerDown: a standby is always down in the backend primary"
    interval: 1m
    input_series:
      - series: 'haproxy_server_status{job="pgha-haproxy", scope="main", name="lb1", proxy="pooler", server="write", state="DOWN"}'
        values: 0 1x4
      - series: 'haproxy_server_status{job="pgha-haproxy", scope="main", name="lb1", proxy="primary", server="db2", state="DOWN"}'
        values: 1x5
    alert_rule_test:
      - {alertname: PghaPoolerDown, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaPoolerDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: main, name: lb1, server: write, severity: critical}
            exp_annotations:
              summary: The write pooler on main/lb1 does not answer
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghapoolerdown

  - name: "PghaFlapping: an agent's restart is no failover"
    interval: 1m
    input_series:
      - series: 'pgha_failovers_total{job="pgha", scope="main", name="db1"}'
        values: 0 1 0 0 0 1
      - series: 'pgha_failovers_total{job="pgha", scope="main", name="db2"}'
        values: 0 0 0 1 1 1
    alert_rule_test:
      - {alertname: PghaFlapping, eval_time: 4m, exp_alerts: []}
      - alertname: PghaFlapping
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, severity: warning}
            exp_annotations:
              summary: Cluster main failed over three or more times within an hour
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghaflapping

  - name: "PghaRepeatedDisturbances: causes add up, members and short elections do not"
    interval: 1m
    input_series:
      - series: 'pgha_disturbances_total{job="pgha", scope="main", name="db1", cause="network"}'
        values: 0 1 1 2 2 2
      - series: 'pgha_disturbance_milliseconds_total{job="pgha", scope="main", name="db1", cause="network"}'
        values: 0 5000 5000 10000 10000 10000
      - series: 'pgha_disturbances_total{job="pgha", scope="main", name="db1", cause="paused"}'
        values: 0 0 0 0 0 1
      - series: 'pgha_disturbance_milliseconds_total{job="pgha", scope="main", name="db1", cause="paused"}'
        values: 0 0 0 0 0 5000
      - series: 'pgha_disturbances_total{job="pgha", scope="main", name="db2", cause="network"}'
        values: 0 1 1 2 0 0
      - series: 'pgha_disturbance_milliseconds_total{job="pgha", scope="main", name="db2", cause="network"}'
        values: 0 5000 5000 10000 0 0
      - series: 'pgha_disturbances_total{job="pgha", scope="maintained", name="db1", cause="zookeeper_unreachable"}'
        values: 0 1 2 3 4 4
      - series: 'pgha_disturbance_milliseconds_total{job="pgha", scope="maintained", name="db1", cause="zookeeper_unreachable"}'
        values: 0 1500 3000 4500 6000 6000
    alert_rule_test:
      - {alertname: PghaRepeatedDisturbances, eval_time: 4m, exp_alerts: []}
      - alertname: PghaRepeatedDisturbances
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, severity: warning}
            exp_annotations:
              summary: Cluster main rode out three or more disturbances within an hour
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pgharepeateddisturbances

  - name: "A disturbance of 30 seconds, which three scrapes see, fires nothing"
    interval: 15s
    input_series:
      - series: 'up{job="pgha", scope="main", name="db1"}'
        values: 1x19
      - series: 'pgha_leader{job="pgha", scope="main", name="db1"}'
        values: 1x3 0 0 0 1x12
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z1"}'
        values: 1x3 0 0 0 1x12
      - series: 'pgha_leader{job="pgha", scope="other", name="db1"}'
        values: 1x19
      - series: 'haproxy_backend_active_servers{job="pgha-haproxy", scope="other", name="lb1", proxy="primary"}'
        values: 1x3 0 0 0 1x12
    promql_expr_test:
      - expr: count by (alertstate) (count_over_time(ALERTS[4m]))
        eval_time: 4m
        exp_samples:
          - {labels: '{alertstate="pending"}', value: 4}

  - name: "PghaPausedTooLong: maintenance may take an hour"
    interval: 1m
    input_series:
      - series: 'patroni_is_paused{job="pgha", scope="main", name="db1"}'
        values: 1x61
    alert_rule_test:
      - {alertname: PghaPausedTooLong, eval_time: 59m, exp_alerts: []}
      - alertname: PghaPausedTooLong
        eval_time: 1h
        exp_alerts:
          - exp_labels: {scope: main, severity: warning}
            exp_annotations:
              summary: Automatic failover of cluster main has been paused for an hour
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghapausedtoolong

  - name: "PghaWatchdogUnavailable: db3 never had one"
    interval: 1m
    input_series:
      - series: 'pgha_watchdog_usable{job="pgha", scope="main", name="db1"}'
        values: 1 0x8
      - series: 'pgha_watchdog_usable{job="pgha", scope="main", name="db2"}'
        values: _ 0x8
      - series: 'pgha_watchdog_required{job="pgha", scope="main", name="db2"}'
        values: 1x9
      - series: 'pgha_watchdog_usable{job="pgha", scope="main", name="db3"}'
        values: 0x9
      - series: 'pgha_watchdog_required{job="pgha", scope="main", name="db3"}'
        values: 0x9
    alert_rule_test:
      - {alertname: PghaWatchdogUnavailable, eval_time: 5m, exp_alerts: []}
      - alertname: PghaWatchdogUnavailable
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, severity: warning}
            exp_annotations:
              summary: The kernel watchdog of main/db1 is unusable
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghawatchdogunavailable
          - exp_labels: {scope: main, name: db2, severity: warning}
            exp_annotations:
              summary: The kernel watchdog of main/db2 is unusable
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghawatchdogunavailable

  - name: "PghaArchivingFails: a backlog is no failure"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="archiving_fails"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="archive_behind"}'
        values: 1x6
    alert_rule_test:
      - {alertname: PghaArchivingFails, eval_time: 4m, exp_alerts: []}
      - alertname: PghaArchivingFails
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: archiving_fails, severity: critical}
            exp_annotations:
              summary: main/db1 cannot archive WAL (archiving_fails)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghaarchivingfails

  - name: "PghaBackupOverdue: the finding is new"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="backup_late"}'
        values: 1x6
    alert_rule_test:
      - {alertname: PghaBackupOverdue, eval_time: 4m, exp_alerts: []}
      - alertname: PghaBackupOverdue
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, severity: warning}
            exp_annotations:
              summary: Cluster main has no backup from the last three days
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghabackupoverdue

  - name: "PghaRestoreTestOverdue: the findings are new"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="restore_test_failed"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="restore_test_overdue"}'
        values: 1x6
    alert_rule_test:
      - {alertname: PghaRestoreTestOverdue, eval_time: 4m, exp_alerts: []}
      - alertname: PghaRestoreTestOverdue
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, code: restore_test_failed, severity: warning}
            exp_annotations:
              summary: Cluster main has no recent successful restore test (restore_test_failed)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pgharestoretestoverdue
          - exp_labels: {scope: main, code: restore_test_overdue, severity: warning}
            exp_annotations:
              summary: Cluster main has no recent successful restore test (restore_test_overdue)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pgharestoretestoverdue

  - name: "PghaRecoveryAtRisk: a repaired role works"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="archive_gap"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="role_broken"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="role_repaired"}'
        values: 1x6
    alert_rule_test:
      - {alertname: PghaRecoveryAtRisk, eval_time: 4m, exp_alerts: []}
      - alertname: PghaRecoveryAtRisk
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: archive_gap, severity: warning}
            exp_annotations:
              summary: A restore, rewind or restart of main/db1 would fail (archive_gap)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pgharecoveryatrisk
          - exp_labels: {scope: main, name: db1, code: role_broken, severity: warning}
            exp_annotations:
              summary: A restore, rewind or restart of main/db1 would fail (role_broken)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pgharecoveryatrisk

  - name: "PghaSlotAtRisk: the consumer may catch up"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="slot_at_risk"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db2", code="logical_slot_maybe_ahead"}'
        values: 1x6
    alert_rule_test:
      - {alertname: PghaSlotAtRisk, eval_time: 4m, exp_alerts: []}
      - alertname: PghaSlotAtRisk
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: slot_at_risk, severity: warning}
            exp_annotations:
              summary: A replication slot on main/db1 is lost or at risk (slot_at_risk)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghaslotatrisk
          - exp_labels: {scope: main, name: db2, code: logical_slot_maybe_ahead, severity: warning}
            exp_annotations:
              summary: A replication slot on main/db2 is lost or at risk (logical_slot_maybe_ahead)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghaslotatrisk

  - name: "PghaDiskSpaceLow: the data disk has 11% free"
    interval: 1m
    input_series:
      - series: 'pgha_disk_available_bytes{job="pgha", scope="main", name="db1", volume="wal"}'
        values: 11 9x8
      - series: 'pgha_disk_size_bytes{job="pgha", scope="main", name="db1", volume="wal"}'
        values: 100x9
      - series: 'pgha_disk_available_bytes{job="pgha", scope="main", name="db1", volume="data"}'
        values: 11x9
      - series: 'pgha_disk_size_bytes{job="pgha", scope="main", name="db1", volume="data"}'
        values: 100x9
    alert_rule_test:
      - {alertname: PghaDiskSpaceLow, eval_time: 5m, exp_alerts: []}
      - alertname: PghaDiskSpaceLow
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, volume: wal, severity: warning}
            exp_annotations:
              summary: The wal disk of main/db1 has less than 10% free
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghadiskspacelow

  - name: "PghaSessionsBlocked: db2 recovers in time"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="sessions_blocked"}'
        values: 1x2
      - series: 'pgha_finding{job="pgha", scope="main", name="db2", code="sessions_blocked"}'
        values: 1 stale
    alert_rule_test:
      - {alertname: PghaSessionsBlocked, eval_time: 30s, exp_alerts: []}
      - alertname: PghaSessionsBlocked
        eval_time: 1m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: sessions_blocked, severity: warning}
            exp_annotations:
              summary: One transaction keeps blocking sessions on main/db1
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghasessionsblocked

  - name: "PghaVacuumBehind: db2 recovers in time"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="vacuum_held_back"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="autovacuum_off"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="autovacuum_behind"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db2", code="vacuum_held_back"}'
        values: 1 stale
    alert_rule_test:
      - {alertname: PghaVacuumBehind, eval_time: 4m, exp_alerts: []}
      - alertname: PghaVacuumBehind
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: vacuum_held_back, severity: warning}
            exp_annotations:
              summary: Dead rows accumulate on main/db1 (vacuum_held_back)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghavacuumbehind
          - exp_labels: {scope: main, name: db1, code: autovacuum_off, severity: warning}
            exp_annotations:
              summary: Dead rows accumulate on main/db1 (autovacuum_off)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghavacuumbehind
          - exp_labels: {scope: main, name: db1, code: autovacuum_behind, severity: warning}
            exp_annotations:
              summary: Dead rows accumulate on main/db1 (autovacuum_behind)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghavacuumbehind

  - name: "PghaWraparoundNear: db2 recovers in time"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="wraparound_near"}'
        values: 1x2
      - series: 'pgha_finding{job="pgha", scope="main", name="db2", code="wraparound_near"}'
        values: 1 stale
    alert_rule_test:
      - {alertname: PghaWraparoundNear, eval_time: 30s, exp_alerts: []}
      - alertname: PghaWraparoundNear
        eval_time: 1m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: wraparound_near, severity: critical}
            exp_annotations:
              summary: A database on main/db1 is nearing wraparound
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghawraparoundnear

  - name: "PghaDiskFilling: db2 recovers in time"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="disk_filling"}'
        values: 1x6
      - series: 'pgha_finding{job="pgha", scope="main", name="db2", code="disk_filling"}'
        values: 1 stale
    alert_rule_test:
      - {alertname: PghaDiskFilling, eval_time: 4m, exp_alerts: []}
      - alertname: PghaDiskFilling
        eval_time: 5m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: disk_filling, severity: warning}
            exp_annotations:
              summary: A disk of main/db1, or a repository, will be full within a day
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghadiskfilling

  - name: "PghaConnectionsHigh: db2 is stopped"
    interval: 1m
    input_series:
      - series: 'pgha_places_taken{job="pgha", scope="main", name="db1", of="connections"}'
        values: 90 91x8
      - series: 'pgha_places{job="pgha", scope="main", name="db1", of="connections"}'
        values: 100x9
      - series: 'pgha_places_taken{job="pgha", scope="main", name="db2", of="connections"}'
        values: 0x9
      - series: 'pgha_places{job="pgha", scope="main", name="db2", of="connections"}'
        values: 0x9
    alert_rule_test:
      - {alertname: PghaConnectionsHigh, eval_time: 5m, exp_alerts: []}
      - alertname: PghaConnectionsHigh
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, severity: warning}
            exp_annotations:
              summary: main/db1 uses more than 90% of max_connections
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghaconnectionshigh

  - name: "PghaCertificateExpiring: db2 has no certificate"
    interval: 1m
    input_series:
      - series: 'pgha_certificate_expiry_time{job="pgha", scope="main", name="db1"}'
        values: 2592050x9
      - series: 'pgha_certificate_expiry_time{job="pgha", scope="main", name="db2"}'
        values: 0x9
    alert_rule_test:
      - {alertname: PghaCertificateExpiring, eval_time: 5m, exp_alerts: []}
      - alertname: PghaCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, severity: warning}
            exp_annotations:
              summary: A certificate of main/db1 expires within 30 days
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghacertificateexpiring

  - name: "PghaFinding: archiving has its own alert"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="collation_changed"}'
        values: 1x16
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="archiving_fails"}'
        values: 1x16
    alert_rule_test:
      - {alertname: PghaFinding, eval_time: 14m, exp_alerts: []}
      - alertname: PghaFinding
        eval_time: 15m
        exp_alerts:
          - exp_labels: {scope: main, name: db1, code: collation_changed, severity: info}
            exp_annotations:
              summary: main/db1 reports the finding collation_changed
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghafinding

  - name: No alert fires in a cluster with a slow switchover and a restart of ZooKeeper's leader
    interval: 15s
    input_series:
      - series: 'up{job="pgha", scope="main", name="db1"}'
        values: 1x80
      - series: 'pgha_leader{job="pgha", scope="main", name="db1"}'
        values: 1x7 0 0 0x70
      - series: 'patroni_primary{job="pgha", scope="main", name="db1"}'
        values: 1x7 1 1 0x70
      - series: 'patroni_postgres_streaming{job="pgha", scope="main", name="db1"}'
        values: 0x7 0 0 1x70
      - series: 'pgha_synchronous_standbys{job="pgha", scope="main", name="db1"}'
        values: 1x7 0 0 0x70
      - series: 'pgha_synchronous_standbys_wanted{job="pgha", scope="main", name="db1"}'
        values: 1x80
      - series: 'pgha_failovers_total{job="pgha", scope="main", name="db1"}'
        values: 0x80
      - series: 'pgha_can_lead{job="pgha", scope="main", name="db1"}'
        values: 1x80
      - series: 'pgha_watchdog_usable{job="pgha", scope="main", name="db1"}'
        values: 0x80
      - series: 'pgha_watchdog_required{job="pgha", scope="main", name="db1"}'
        values: 0x80
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z1"}'
        values: 1x11 0 0 0 1x65
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z2"}'
        values: 1x11 0 1x67
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db1", server="z3"}'
        values: 1x11 0 1x67
      - series: 'up{job="pgha", scope="main", name="db2"}'
        values: 1x80
      - series: 'pgha_leader{job="pgha", scope="main", name="db2"}'
        values: 0x7 0 0 1x70
      - series: 'patroni_primary{job="pgha", scope="main", name="db2"}'
        values: 0x7 0 1 1x70
      - series: 'patroni_postgres_streaming{job="pgha", scope="main", name="db2"}'
        values: 1x7 0 0 0x70
      - series: 'pgha_synchronous_standbys{job="pgha", scope="main", name="db2"}'
        values: 0x7 0 0 1x70
      - series: 'pgha_synchronous_standbys_wanted{job="pgha", scope="main", name="db2"}'
        values: 1x80
      - series: 'pgha_failovers_total{job="pgha", scope="main", name="db2"}'
        values: 0x80
      - series: 'pgha_can_lead{job="pgha", scope="main", name="db2"}'
        values: 1x80
      - series: 'pgha_watchdog_usable{job="pgha", scope="main", name="db2"}'
        values: 0x80
      - series: 'pgha_watchdog_required{job="pgha", scope="main", name="db2"}'
        values: 0x80
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z1"}'
        values: 1x11 0 0 0 1x65
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z2"}'
        values: 1x11 0 1x67
      - series: 'pgha_zookeeper_serving{job="pgha", scope="main", name="db2", server="z3"}'
        values: 1x11 0 1x67
      - series: 'pgha_finding{job="pgha", scope="main", name="db2", code="zookeeper_slow"}'
        values: _x12 1x4 stale
      - series: 'up{job="pgha-haproxy", scope="main", name="lb1"}'
        values: 1x80
      - series: 'haproxy_backend_active_servers{job="pgha-haproxy", scope="main", name="lb1", proxy="primary"}'
        values: 1x7 0 0 1x70
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples: []
      # The rules did see both events.
      - expr: group by (alertname) (count_over_time(ALERTS{alertname=~"PghaNoPrimary|PghaZooKeeperNoQuorum"}[20m]))
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PghaNoPrimary"}', value: 1}
          - {labels: '{alertname="PghaZooKeeperNoQuorum"}', value: 1}

  - name: "PghaNoPrimaryAtEitherSite: a primary site needs none at the other site"
    interval: 1m
    input_series:
      - series: 'pgha_other_site_primary{job="pgha", scope="dr", name="db4"}'
        values: 1 0x8
      - series: 'pgha_site_mode{job="pgha", scope="dr", name="db4", mode="standby"}'
        values: 1x9
      - series: 'pgha_other_site_primary{job="pgha", scope="main", name="db1"}'
        values: 0x9
      - series: 'pgha_site_mode{job="pgha", scope="main", name="db1", mode="primary"}'
        values: 1x9
    alert_rule_test:
      - {alertname: PghaNoPrimaryAtEitherSite, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaNoPrimaryAtEitherSite
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: dr, severity: critical}
            exp_annotations:
              summary: Standby cluster dr reaches no primary
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghanoprimaryateithersite

  - name: "PghaSiteNeedsRejoin: fenced and diverged sites"
    interval: 1m
    input_series:
      - series: 'pgha_site_mode{job="pgha", scope="main", name="db1", mode="fenced"}'
        values: _ 1x8
      - series: 'pgha_reason{job="pgha", scope="dr", name="db4", code="source_diverged"}'
        values: _ 1x8
    alert_rule_test:
      - {alertname: PghaSiteNeedsRejoin, eval_time: 1m50s, exp_alerts: []}
      - alertname: PghaSiteNeedsRejoin
        eval_time: 2m
        exp_alerts:
          - exp_labels: {scope: dr, severity: critical}
            exp_annotations:
              summary: Cluster dr is fenced or has diverged from its source
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghasiteneedsrejoin
          - exp_labels: {scope: main, severity: critical}
            exp_annotations:
              summary: Cluster main is fenced or has diverged from its source
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghasiteneedsrejoin

  - name: "PghaSourceLag: the most advanced member counts"
    interval: 1m
    input_series:
      - series: 'pgha_site_lag_milliseconds{job="pgha", scope="dr", name="db4"}'
        values: 0 31000x8
      - series: 'pgha_site_lag_milliseconds{job="pgha", scope="dr", name="db5"}'
        values: 90000x9
    alert_rule_test:
      - {alertname: PghaSourceLag, eval_time: 5m50s, exp_alerts: []}
      - alertname: PghaSourceLag
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: dr, severity: warning}
            exp_annotations:
              summary: Standby cluster dr is more than 30 seconds behind its source
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghasourcelag

  - name: "PghaStandbySiteDown: the primary reports it"
    interval: 1m
    input_series:
      - series: 'pgha_finding{job="pgha", scope="main", name="db1", code="other_site_unreachable"}'
        values: _ 1x8
    alert_rule_test:
      - {alertname: PghaStandbySiteDown, eval_time: 5m50s, exp_alerts: []}
      - alertname: PghaStandbySiteDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {scope: main, code: other_site_unreachable, severity: warning}
            exp_annotations:
              summary: The standby site of cluster main is unavailable (other_site_unreachable)
              runbook_url: file:///usr/share/doc/pgha/docs/guides/alerts.md#pghastandbysitedown

  - name: "A healthy standby cluster fires nothing, and its balancer needs a primary only if the source is a pgha cluster"
    interval: 1m
    input_series:
      - series: 'up{job="pgha", scope="dr", name="db4"}'
        values: 1x9
      - series: 'pgha_leader{job="pgha", scope="dr", name="db4"}'
        values: 0x9
      - series: 'patroni_primary{job="pgha", scope="dr", name="db4"}'
        values: 0x9
      - series: 'patroni_postgres_streaming{job="pgha", scope="dr", name="db4"}'
        values: 1x9
      - series: 'pgha_synchronous_standbys{job="pgha", scope="dr", name="db4"}'
        values: 0x9
      - series: 'pgha_synchronous_standbys_wanted{job="pgha", scope="dr", name="db4"}'
        values: 1x9
      - series: 'pgha_other_site_primary{job="pgha", scope="dr", name="db4"}'
        values: 1x9
      - series: 'pgha_site_lag_milliseconds{job="pgha", scope="dr", name="db4"}'
        values: 900x9
      - series: 'up{job="pgha", scope="dr", name="db5"}'
        values: 1x9
      - series: 'pgha_site_mode{job="pgha", scope="dr", name="db4", mode="standby"}'
        values: 1x9
      - series: 'pgha_other_site_mode{job="pgha", scope="dr", name="db4", mode="primary"}'
        values: _x8 1 1
      - series: 'haproxy_backend_active_servers{job="pgha-haproxy", scope="dr", name="lb2", proxy="primary"}'
        values: 0x9
    promql_expr_test:
      - {expr: ALERTS, eval_time: 7m, exp_samples: []}
      - expr: count by (alertname) (ALERTS)
        eval_time: 9m
        exp_samples: [{labels: '{alertname="PghaBalancerNoPrimary"}', value: 1}]
