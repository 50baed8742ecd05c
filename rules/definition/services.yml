# The alerts that rules.service-alerts turns on. docs/metrics/SERVICES.md lists them, and server/offline tests them.
groups:
  - name: services
    labels: {builtin: services}
    rules:
      # The rule yields to the alerts themselves, pending or firing. So it covers their targets while they are off.
      - alert: TargetDown
        expr: up == 0 unless on (job, instance) ALERTS{alertname=~"HostDown|VarveDown"}
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: 'The job {{ $labels.job }} gets no metrics for {{ $labels.instance }}'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-target-is-down'
      # A dead exporter is no recovery. So this rule and the last two read their own alerts while the scrape fails.
      - alert: ProbeFailed
        expr: |-
          (probe_success
            or 0 * group without (alertname, alertstate, builtin, severity) (ALERTS{alertname="ProbeFailed", alertstate="firing", builtin="services"})
            and on (job, instance) max by (job, instance) (up) == 0
          ) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} fails its probe'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-probe-fails'
      # A probe that cannot connect has no certificate. The range keeps the alert from ending and paging again.
      - alert: CertificateEndsSoon
        expr: last_over_time(probe_ssl_earliest_cert_expiry[1h]) - time() < 10 * 86400 and (up or probe_success)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-certificate-ends'
      # A pattern such as .+_up would also match what may be down, such as node_network_up.
      - alert: ServiceDown
        expr: |-
          apache_up == 0 or haproxy_up == 0 or memcached_up == 0 or mongodb_up == 0 or mysql_up == 0 or nginx_up == 0
          or pg_up == 0 or pgbouncer_up == 0 or phpfpm_up == 0 or rabbitmq_up == 0 or redis_up == 0
          or 0 * group without (alertname, alertstate, builtin, severity) (ALERTS{alertname="ServiceDown", alertstate="firing", builtin="services"})
          and on (job, instance) max by (job, instance) (up) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ or $labels.__name__ "A service" | reReplaceAll "^pg_up" "postgres" | reReplaceAll "_up$" "" }} does not respond to its exporter {{ $labels.instance }}'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-service-is-down'
      - alert: SystemdUnitFailed
        expr: |-
          (node_systemd_unit_state{state="failed"}
            or group without (alertname, alertstate, builtin, severity) (ALERTS{alertname="SystemdUnitFailed", alertstate="firing", builtin="services"})
            and on (job, instance) max by (job, instance) (up) == 0
          ) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} on {{ $labels.instance }} has failed'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-service-is-down'
