# The alerts that rules.service-alerts turns on. docs/metrics/SERVICES.md lists them, and server/offline tests them.
# targets.yml records the metrics builtin:*. rules/targets.go keeps alerts firing while their targets are down.
groups:
  - name: services
    labels: {builtin: services}
    rules:
      # The rule yields to the alerts themselves, pending or firing. So it covers their targets while they are off.
      # VarveDown comes and goes with a flapping node, and this rule would fire in each pause.
      - alert: TargetDown
        expr: |-
          (min without () (up unless builtin:host_silent or 0 * builtin:host_silent) == 0
            or up and ignoring (alertname) builtin:check_flapping{alertname="TargetDown"}
            unless on (cluster, job, instance) last_over_time(varve_build_info[1h]))
          unless on (cluster, job, instance) ALERTS{alertname=~"HostDown|VarveDown"}
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: >-
            The job {{ $labels.job }} {{ if $value }}has repeatedly got{{ else }}gets{{ end }} no metrics for
            {{ if and $labels.namespace $labels.pod }}the pod {{ $labels.namespace }}/{{ $labels.pod }} at {{ end -}}
            {{ $labels.instance }}{{ with or $labels.agent $labels.host }} ({{ . }}){{ end }}
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-target-is-down'
      - alert: ProbeFailed
        expr: probe_success == 0 or probe_success and ignoring (alertname) builtin:check_flapping{alertname="ProbeFailed"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} {{ if $value }}has failed its probe repeatedly{{ else }}fails its probe{{ end }}
            {{- with printf "max_over_time(probe_http_status_code{cluster=%q, job=%q, instance=%q}[5m]) >= 300" $labels.cluster $labels.job $labels.instance | query }}
            with HTTP status {{ . | first | value }}{{ end }}
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-probe-fails'
      # A probe that cannot connect has no certificate. The range keeps the alert from ending and paging again.
      - alert: CertificateEndsSoon
        expr: last_over_time(probe_ssl_earliest_cert_expiry[1h]) - time() < 10 * 86400 and (up or probe_success)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-certificate-expires'
      # A pattern such as .+_up would also match what may be down, such as node_network_up.
      # bottomk leaves one service of a target, and keeps its name.
      - alert: ServiceDown
        expr: |-
          bottomk without () (1, {__name__=~"apache_up|haproxy_up|memcached_up|mongodb_up|mysql_up|nginx_up|pg_up|pgbouncer_up|phpfpm_up|rabbitmq_up|redis_up"}) == 0
          or bottomk without () (1, {__name__=~"apache_up|haproxy_up|memcached_up|mongodb_up|mysql_up|nginx_up|pg_up|pgbouncer_up|phpfpm_up|rabbitmq_up|redis_up"})
          and ignoring (alertname) builtin:check_flapping{alertname="ServiceDown"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ or $labels.__name__ "A service" | reReplaceAll "^pg_up" "postgres" | reReplaceAll "_up$" "" }}
            {{ if $value }}has repeatedly failed to{{ else }}does not{{ end }} respond to its exporter
            {{ if and $labels.namespace $labels.pod }}in the pod {{ $labels.namespace }}/{{ $labels.pod }} at {{ end -}}
            {{ $labels.instance }}{{ with or $labels.agent $labels.host }} ({{ . }}){{ end }}
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-service-is-down'
      - alert: SystemdUnitFailed
        expr: |-
          node_systemd_unit_state{state="failed"} == 1
          or node_systemd_unit_state{state="failed"} and ignoring (alertname) builtin:check_flapping{alertname="SystemdUnitFailed"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} on {{ $labels.instance }}{{ with or $labels.agent $labels.host }} ({{ . }}){{ end }} has failed'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/SERVICES&section=a-service-is-down'
