# In each test some targets raise the alert, and the others come close.
rule_files: [../../../rules/definition/services.yml]
evaluation_interval: 1m
tests:
  - name: TargetDown covers a host while the alerts for hosts are off
    input_series:
      - {series: 'up{instance="bad",job="node"}', values: 0x3}
      - {series: 'up{instance="brief",job="x"}', values: 1 0 0 0}
    alert_rule_test:
      - alertname: TargetDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {builtin: services, severity: critical, instance: bad, job: node}
            exp_annotations:
              summary: The job node gets no metrics for bad
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-target-is-down
  - name: ProbeFailed
    input_series:
      - {series: 'probe_success{instance="bad"}', values: 0x3}
      - {series: 'probe_success{instance="brief"}', values: 0 1 0 0}
    alert_rule_test:
      - alertname: ProbeFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {builtin: services, severity: critical, instance: bad}
            exp_annotations:
              summary: bad fails its probe
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-probe-fails
  - name: CertificateEndsSoon, also while a probe fails
    input_series:
      - {series: 'probe_ssl_earliest_cert_expiry{instance="bad"}', values: 432000x3 stale}
      - {series: 'probe_ssl_earliest_cert_expiry{instance="over"}', values: 60x5}
      - {series: 'probe_ssl_earliest_cert_expiry{instance="renewed"}', values: 432000x4 7776000}
      - {series: 'probe_ssl_earliest_cert_expiry{instance="later"}', values: 950400x5}
      - {series: 'probe_ssl_earliest_cert_expiry{instance="removed"}', values: 432000x3 stale}
      - {series: 'up{instance="removed"}', values: 1x3 stale}
      - {series: 'up{instance="bad"}', values: 1x3 0 0}
      - {series: 'probe_success{instance="over"}', values: 0x5}
      - {series: 'up{instance="renewed"}', values: 1x5}
      - {series: 'up{instance="later"}', values: 1x5}
    alert_rule_test:
      - alertname: CertificateEndsSoon
        eval_time: 5m
        exp_alerts:
          - exp_labels: {builtin: services, severity: warning, instance: bad}
            exp_annotations:
              summary: The certificate of bad expires in 4d 23h 55m 0s
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-certificate-expires
          - exp_labels: {builtin: services, severity: warning, instance: over}
            exp_annotations:
              summary: The certificate of over has expired
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-certificate-expires
  - name: ServiceDown
    input_series:
      - {series: 'redis_up{instance="bad"}', values: 0x3}
      - {series: 'nginx_up{instance="bad"}', values: 1x3}
      - {series: 'pg_up{instance="db"}', values: 0x3}
      - {series: 'mysql_up{instance="brief"}', values: 1 1 0 0}
      - {series: 'node_network_up{instance="host"}', values: 0x3}
    alert_rule_test:
      - alertname: ServiceDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {builtin: services, severity: critical, instance: bad}
            exp_annotations:
              summary: redis does not respond to its exporter bad
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-service-is-down
          - exp_labels: {builtin: services, severity: critical, instance: db}
            exp_annotations:
              summary: postgres does not respond to its exporter db
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-service-is-down
  - name: SystemdUnitFailed
    input_series:
      - {series: 'node_systemd_unit_state{instance="bad",name="a.service",state="failed"}', values: 1x5}
      - {series: 'node_systemd_unit_state{instance="bad",name="b.service",state="failed"}', values: 0x5}
      - {series: 'node_systemd_unit_state{instance="bad",name="b.service",state="inactive"}', values: 1x5}
    alert_rule_test:
      - alertname: SystemdUnitFailed
        eval_time: 5m
        exp_alerts:
          - exp_labels: {builtin: services, severity: warning, instance: bad, name: a.service, state: failed}
            exp_annotations:
              summary: a.service on bad has failed
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-service-is-down
  - name: a dead exporter neither ends an alert nor starts one, and a recovery or a removal ends it
    input_series:
      - {series: 'up{instance="bad"}', values: 1x6 0x89 1}
      - {series: 'probe_success{instance="bad"}', values: 0x6 stale _x89 1}
      - {series: 'redis_up{instance="bad"}', values: 0x6 stale _x89 1}
      - {series: 'node_systemd_unit_state{instance="bad",name="a.service",state="failed"}', values: 1x6 stale _x89 0}
      - {series: 'up{instance="removed"}', values: 1x6 0 stale}
      - {series: 'probe_success{instance="removed"}', values: 0x6 stale}
      - {series: 'up{instance="brief"}', values: 1 0x99}
      - {series: 'probe_success{instance="brief"}', values: 0 stale}
      - {series: 'up{instance="twin",site="dead"}', values: 0x99}
      - {series: 'up{instance="twin"}', values: 1x99}
      - {series: 'redis_up{instance="twin"}', values: 0x3 1x96}
    alert_rule_test:
      - alertname: ServiceDown
        eval_time: 90m
        exp_alerts:
          - exp_labels: {builtin: services, severity: critical, instance: bad}
            exp_annotations:
              summary: redis does not respond to its exporter bad
              runbook_url: /#/manual?page=metrics/SERVICES&section=a-service-is-down
    promql_expr_test:
      - expr: sum by (alertname, instance) (count_over_time(ALERTS{alertstate="firing",alertname!="TargetDown"}[2h]))
        eval_time: 99m
        exp_samples:
          - {labels: '{alertname="ProbeFailed",instance="bad"}', value: 95}
          - {labels: '{alertname="ServiceDown",instance="bad"}', value: 95}
          - {labels: '{alertname="SystemdUnitFailed",instance="bad"}', value: 92}
          - {labels: '{alertname="ProbeFailed",instance="removed"}', value: 6}
          - {labels: '{alertname="ServiceDown",instance="twin"}', value: 2}
