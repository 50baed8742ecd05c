# Varve's built-in alerts for Kubernetes, as an ordinary Prometheus rule file. The setting rules.kubernetes-alerts turns them on. They
# read the metrics of kube-state-metrics and of the kubelets. docs/metrics/KUBERNETES-ALERTS.md lists them, and ADR 0174 has the
# reasons.
#
# The aim is one page for each failing workload, with the cause in its summary. A workload is what the user deploys: a Deployment,
# StatefulSet, DaemonSet, CronJob, Job or single pod. The labels cluster, namespace, workload and owner_kind identify it. The
# recording rules, named builtin:..., judge the pods and find the cause. The alerts read their results.
#
# Each rule aggregates by the labels that it names. So replicas of kube-state-metrics and external labels change no result.
# A scrape without honor_labels gives each series the namespace and pod of kube-state-metrics itself, and moves the real ones to
# exported_namespace and exported_pod. The matcher exported_namespace="" leaves such series out.
#
# rules/builtin_kubernetes*_test.go test these rules, also with samples of a real node. rules/kubernetes.go keeps the built-in host
# and service alerts from paging for the same failure.
groups:
  - name: kubernetes
    interval: 30s
    rules:
      # The clusters for which kube-state-metrics reports.
      - record: builtin:kubernetes_cluster
        expr: group by (cluster) (kube_pod_owner or kube_node_status_condition{condition="Ready"})
      # The alerts for nodes and workloads are blind without kube-state-metrics. This one fires if its scrape fails or is empty, or if
      # a cluster reported in the last hour and no longer does. ALERTS_FOR_STATE keeps it firing, but only for a day, so that the
      # alert of a removed cluster ends.
      - alert: KubeStateMetricsAbsent
        expr: |-
          group by (cluster) (
            up{job="kube-state-metrics"} == 0
            or scrape_samples_scraped{job="kube-state-metrics"} == 0
            or last_over_time(builtin:kubernetes_cluster[1h])
            or last_over_time(ALERTS_FOR_STATE{alertname="KubeStateMetricsAbsent", builtin="kubernetes"}[1h]) > time() - 86400
          ) unless on (cluster) builtin:kubernetes_cluster
        for: 4m
        keep_firing_for: 2m
        labels: {builtin: kubernetes, severity: critical}
        annotations:
          summary: >-
            kube-state-metrics
            {{ if printf "up{job='kube-state-metrics', cluster=%q} == 0" $labels.cluster | query }}does not respond{{ else }}reports nothing{{ end }},
            so no workload or node{{ with $labels.cluster }} of the cluster {{ . }}{{ end }} can page
          dashboard_url: '{{ $externalURL }}/#/views?builtin=kubernetes&var-cluster={{ urlquery $labels.cluster }}'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/KUBERNETES-ALERTS&section=kube-state-metrics-is-absent'

      # The nodes whose condition Ready is false or unknown.
      - record: builtin:kubernetes_node_not_ready
        expr: max by (cluster, node) (kube_node_status_condition{condition="Ready", status="true", node!="", exported_node=""}) == 0
      # A node is not ready. A drained node gets half an hour for its maintenance or removal: the offset of 25m, and the 5m of "for".
      # Such a node is cordoned, or has the taint with which Karpenter or the Cluster Autoscaler removes it. And it has only the pods
      # that a drain leaves behind: those of DaemonSets, static pods, and finished pods.
      # The two parts with ALERTS keep a firing alert going when someone drains the node, and while kube-state-metrics is absent.
      - alert: NodeNotReady
        expr: |-
          group by (cluster, node) (
            builtin:kubernetes_node_not_ready unless on (cluster, node) (
              (kube_node_spec_unschedulable == 1 or kube_node_spec_taint{key=~"karpenter.sh/disrupted|ToBeDeletedByClusterAutoscaler"})
              unless on (cluster, node) (
                kube_pod_info{created_by_kind!~"DaemonSet|Node"}
                unless on (cluster, namespace, pod, uid) kube_pod_status_phase{phase=~"Succeeded|Failed"} == 1
                or builtin:kubernetes_node_not_ready offset 25m
              )
            )
            or ALERTS{alertname="NodeNotReady", alertstate="firing", builtin="kubernetes"} and on (cluster, node) builtin:kubernetes_node_not_ready
            or ALERTS{alertname="NodeNotReady", alertstate="firing", builtin="kubernetes"}
            and on (cluster) ALERTS{alertname="KubeStateMetricsAbsent", builtin="kubernetes"}
          )
        for: 5m
        keep_firing_for: 3m
        labels: {builtin: kubernetes, severity: critical}
        annotations:
          summary: >-
            The node {{ $labels.node }}{{ with $labels.cluster }} of the cluster {{ . }}{{ end }} is not ready
            {{- with printf "kube_node_status_condition{condition='Ready', status!='true', cluster=%q, node=%q} == 1" $labels.cluster $labels.node | query }}:
            its kubelet {{ if eq (first . | label "status") "unknown" }}has stopped reporting{{ else }}reports a fault{{ end }}{{ end }}
          dashboard_url: '{{ $externalURL }}/#/views?builtin=kubernetes-node&var-cluster={{ urlquery $labels.cluster }}&var-node={{ urlquery $labels.node }}'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/KUBERNETES-ALERTS&section=a-node-is-not-ready'

      # Each pod, with the name of its workload in the label workload. The regular expressions cut off the hash that a Deployment
      # appends to the name of its ReplicaSet, and the eight digits that a CronJob appends to the name of its Job.
      # A static pod and a pod without a controller are workloads themselves.
      # Some agents drop kube_pod_status_ready. All pods of their clusters would look broken, so those clusters are left out.
      - record: builtin:kubernetes_pod
        expr: |-
          group by (cluster, namespace, workload, owner_kind, pod) (
            label_replace(kube_pod_owner{owner_kind="ReplicaSet", exported_namespace=""}, "workload", "$1", "owner_name", "(.+?)(-[^-]+)?")
            or label_replace(kube_pod_owner{owner_kind="Job", exported_namespace=""}, "workload", "$1", "owner_name", "(.+?)(-[0-9]{8})?")
            or label_join(kube_pod_owner{owner_is_controller="true", owner_kind!~"ReplicaSet|Job|Node|", exported_namespace=""}, "workload", "", "owner_name")
            or on (cluster, namespace, pod)
            label_join(group by (cluster, namespace, pod) (kube_pod_owner{pod!="", exported_namespace=""}), "workload", "", "pod")
          ) and on (cluster) kube_pod_status_ready{condition="true"}
      # The pods that need no attention. A pod counts if one of these parts holds, in the order of the expression:
      #  1. It is ready, and has not just restarted. A crashing pod is ready at times. An init container that still runs is a sidecar.
      #  2. It has finished, or is being deleted.
      #  3. Its node is not ready, which has its own alert.
      #  4. It runs to completion, and a first container has finished. Pipelines have such pods, which are never ready again.
      #  5. It waits for its turn in a parallel Job, while other pods of that Job run.
      #  6. A scheduling gate holds it back, as in a queue of Jobs.
      #  7. It belongs to a Job, and an init container is at its first try. A sidecar does not count, because it runs beside any fault.
      - record: builtin:kubernetes_pod_healthy
        expr: |-
          builtin:kubernetes_pod and on (cluster, namespace, pod) (
            kube_pod_status_ready{condition="true"} == 1
            unless on (cluster, namespace, pod) (
              kube_pod_container_state_started{exported_namespace=""} > time() - 180 and kube_pod_container_status_restarts_total > 0
              or kube_pod_init_container_state_started{exported_namespace=""} > time() - 180 and kube_pod_init_container_status_restarts_total > 0
              unless kube_pod_init_container_status_terminated == 1
            )
            or kube_pod_status_phase{phase=~"Succeeded|Failed"} == 1 or kube_pod_deletion_timestamp
            or kube_pod_info and on (cluster, node) builtin:kubernetes_node_not_ready
            or kube_pod_restart_policy{type="Never"} and on (cluster, namespace, pod) kube_pod_container_status_terminated_reason{reason="Completed"} == 1
            or kube_pod_owner{owner_kind="Job"} and on (cluster, namespace, pod) kube_pod_status_unschedulable == 1
            and on (cluster, namespace, owner_name) (kube_pod_owner{owner_kind="Job"} and on (cluster, namespace, pod) kube_pod_status_phase{phase="Running"} == 1)
            or kube_pod_status_reason{reason="SchedulingGated"} == 1
            or kube_pod_owner{owner_kind="Job"} and on (cluster, namespace, pod) (
              kube_pod_init_container_status_running == 1 and kube_pod_init_container_status_restarts_total == 0
              unless on (cluster, namespace, pod, container) kube_pod_init_container_info{restart_policy="Always"}
            )
          )
      # All other pods.
      - record: builtin:kubernetes_pod_unhealthy
        expr: builtin:kubernetes_pod unless builtin:kubernetes_pod_healthy
      # The pods that fail again, and were unhealthy for half of the last 15 minutes. That is 14 evaluations, with one to spare.
      # A pod that has not been healthy for seven minutes has one long outage. It is left out, so that its alert ends soon after a repair.
      # A younger pod is left out too: the outages were those of an earlier pod of its name.
      - record: builtin:kubernetes_pod_relapsed
        expr: |-
          builtin:kubernetes_pod_unhealthy and count_over_time(builtin:kubernetes_pod_unhealthy[15m]) >= 14
          and last_over_time(builtin:kubernetes_pod_healthy[7m])
          and on (cluster, namespace, pod) kube_pod_created < time() - 420
      # Those pods for five more minutes, so that their alert outlasts the times in which they work.
      - record: builtin:kubernetes_pod_mostly_down
        expr: last_over_time(builtin:kubernetes_pod_relapsed[5m]) and builtin:kubernetes_pod
      # The workloads that have an unhealthy pod, and none that works. Other owners are left out: a pipeline may start one short pod
      # after the other, and delete each when it has succeeded.
      - record: builtin:kubernetes_workload_down
        expr: |-
          group by (cluster, namespace, workload, owner_kind) (
            builtin:kubernetes_pod_unhealthy{owner_kind=~"ReplicaSet|StatefulSet|DaemonSet|Job"}
          ) unless on (cluster, namespace, workload, owner_kind) (
            builtin:kubernetes_pod_healthy and on (cluster, namespace, pod) kube_pod_status_ready{condition="true"} == 1
          )
      # The workloads that were down for half of the last 15 minutes, and of the last three. This finds pods that are replaced before
      # their own time is up, as by a CronJob. Two kinds of workloads are left out:
      #  1. One pod was unhealthy for all that time. The rules for a pod judge it.
      #  2. A Job has succeeded meanwhile. Its pods only start slowly and finish fast.
      - record: builtin:kubernetes_workload_mostly_down
        expr: |-
          count_over_time(builtin:kubernetes_workload_down[15m]) >= 14 and count_over_time(builtin:kubernetes_workload_down[3m]) >= 3
          unless on (cluster, namespace, workload, owner_kind) (
            count_over_time(builtin:kubernetes_pod_unhealthy[15m]) >= 14
            or builtin:kubernetes_pod{owner_kind="Job"} and on (cluster, namespace, pod) kube_pod_completion_time > time() - 900
            and on (cluster, namespace, pod) kube_pod_status_phase{phase="Succeeded"} == 1
            or label_replace(label_join(
              last_over_time(kube_cronjob_status_last_successful_time[3m]) > time() - 900,
              "workload", "", "cronjob"), "owner_kind", "Job", "", "")
          )
      # The time of a pod's last OOM kill, for ten minutes. An init container that has completed since then has done its work.
      - record: builtin:kubernetes_pod_oom_killed
        expr: |-
          builtin:kubernetes_pod * on (cluster, namespace, pod) group_left () max by (cluster, namespace, pod) (
            (
              kube_pod_container_status_last_terminated_timestamp{exported_namespace=""} > time() - 600
              and ignoring (reason) kube_pod_container_status_last_terminated_reason{reason="OOMKilled"} == 1
              or kube_pod_init_container_status_last_terminated_timestamp{exported_namespace=""} > time() - 600
              and ignoring (reason) kube_pod_init_container_status_last_terminated_reason{reason="OOMKilled"} == 1
              unless (kube_pod_init_container_status_terminated == 1 and kube_pod_init_container_status_ready == 1)
            ) unless on (cluster, namespace, pod) kube_pod_deletion_timestamp
          )
      # The workloads that have fewer pods than they ask for, and have gained none in 90 seconds, as under a quota. A StatefulSet with
      # an unhealthy pod is left out, because it waits for that pod before it creates the next.
      - record: builtin:kubernetes_pods_missing
        expr: |-
          group by (cluster, namespace, workload, owner_kind) (
            label_replace(label_replace(
              kube_replicaset_spec_replicas{exported_namespace=""} > kube_replicaset_status_replicas
              unless kube_replicaset_status_replicas > kube_replicaset_status_replicas offset 90s,
              "workload", "$1", "replicaset", "(.+?)(-[^-]+)?"), "owner_kind", "ReplicaSet", "", "")
            or label_replace(label_join(
              kube_statefulset_replicas{exported_namespace=""} > kube_statefulset_status_replicas
              unless kube_statefulset_status_replicas > kube_statefulset_status_replicas offset 90s,
              "workload", "", "statefulset"), "owner_kind", "StatefulSet", "", "")
            or label_replace(label_join(
              kube_daemonset_status_desired_number_scheduled{exported_namespace=""} > kube_daemonset_status_current_number_scheduled
              unless kube_daemonset_status_current_number_scheduled > kube_daemonset_status_current_number_scheduled offset 90s,
              "workload", "", "daemonset"), "owner_kind", "DaemonSet", "", "")
          ) unless on (cluster, namespace, workload, owner_kind) builtin:kubernetes_pod_unhealthy{owner_kind="StatefulSet"}
      # The start of each failed Job, for a day.
      - record: builtin:kubernetes_job_failed
        labels: {owner_kind: Job}
        expr: |-
          label_replace(max by (cluster, namespace, job_name) (
            kube_job_status_start_time{exported_namespace=""} > time() - 86400 and ignoring (condition) kube_job_failed{condition="true"} == 1
          ), "workload", "$1", "job_name", "(.+?)(-[0-9]{8})?")
      # The workloads with a failed Job. A later success of their CronJob ends that, and so does its suspension.
      # The ranges bridge a restart of kube-state-metrics, and the time between two Jobs.
      - record: builtin:kubernetes_jobs_failing
        expr: |-
          max by (cluster, namespace, workload, owner_kind) (last_over_time(builtin:kubernetes_job_failed[3m]))
          unless on (cluster, namespace, workload) (
            max by (cluster, namespace, workload) (label_join(last_over_time(kube_cronjob_status_last_successful_time[3m]), "workload", "", "cronjob"))
            > max by (cluster, namespace, workload) (last_over_time(builtin:kubernetes_job_failed[3m]))
            or label_join(last_over_time(kube_cronjob_spec_suspend[3m]) == 1, "workload", "", "cronjob")
          )

      # Why a container has ended lately. Kubernetes keeps the last reason for ever, so an old one is left out.
      # An init container is ready if it has completed, or is a working sidecar. Only the sidecar's reason counts, and only with a
      # time, which kube-state-metrics reports from 2.20 on.
      - record: builtin:kubernetes_container_ended
        expr: |-
          group by (cluster, namespace, pod, container, reason) (
            (kube_pod_container_status_last_terminated_reason or kube_pod_init_container_status_last_terminated_reason) == 1
            unless on (cluster, namespace, pod, container) (
              (kube_pod_container_status_last_terminated_timestamp or kube_pod_init_container_status_last_terminated_timestamp) < time() - 600
              or kube_pod_init_container_status_ready == 1
              unless (kube_pod_init_container_status_last_terminated_timestamp unless kube_pod_init_container_status_terminated == 1)
            )
            or (kube_pod_container_status_terminated_reason{reason!="", reason!="Completed"} or kube_pod_init_container_status_terminated_reason{reason!="", reason!="Completed"}) == 1
          )
      # What is wrong with each workload, in the label reason. The factors 9 to 2 rank the reasons, and an alert's summary tells the
      # one with the highest value. The part before group_right selects the failing pods, and the part after it finds their reasons.
      # The last two parts, with 3 and 2, are for failures that no pod shows.
      # An unhealthy pod counts from an age of 90 seconds, so that the starting pods of a rollout do not count. In a workload that is
      # mostly down it counts at once, because it may never get that old.
      - record: builtin:kubernetes_reason
        expr: |-
          topk by (cluster, namespace, pod) (1, group by (cluster, namespace, workload, owner_kind, pod) (
            builtin:kubernetes_pod_unhealthy and on (cluster, namespace, pod) kube_pod_created < time() - 90
            or builtin:kubernetes_pod_unhealthy and on (cluster, namespace, workload, owner_kind) builtin:kubernetes_workload_mostly_down
            or builtin:kubernetes_pod_mostly_down
            or builtin:kubernetes_pod_oom_killed > time() - 300
            or builtin:kubernetes_pod{owner_kind="Job"} and on (cluster, namespace, workload) builtin:kubernetes_jobs_failing
            and on (cluster, namespace, pod) kube_pod_status_phase{phase="Failed"} == 1
          )) * on (cluster, namespace, pod) group_right (workload, owner_kind) max by (cluster, namespace, pod, container, reason) (
            9 * (kube_pod_container_status_waiting_reason{reason!="", reason!~"CrashLoopBackOff|ContainerCreating|PodInitializing"} == 1)
            or 9 * (kube_pod_init_container_status_waiting_reason{reason!="", reason!~"CrashLoopBackOff|ContainerCreating|PodInitializing"} == 1)
            or 8 * builtin:kubernetes_container_ended{reason="OOMKilled"}
            or 7 * builtin:kubernetes_container_ended
            or 6 * (kube_pod_container_status_waiting_reason{reason=~"CrashLoopBackOff|ContainerCreating"} == 1)
            or 5 * label_replace(kube_pod_spec_volumes_persistentvolumeclaims_info and on (cluster, namespace, persistentvolumeclaim)
              kube_persistentvolumeclaim_status_phase{phase="Pending"} == 1, "reason", "UnboundClaim", "", "")
            or 4 * label_replace(kube_pod_status_unschedulable == 1, "reason", "Unschedulable", "", "")
            or on (cluster, namespace, pod) label_replace(builtin:kubernetes_pod_mostly_down, "reason", "OftenNotReady", "", "")
            or on (cluster, namespace, pod) label_replace(builtin:kubernetes_pod_unhealthy, "reason", "NotReady", "", "")
          )
          or 3 * group by (cluster, namespace, workload, owner_kind, reason) (
            label_replace(builtin:kubernetes_pods_missing, "reason", "FailedCreate", "", "")
            or label_replace(label_replace(kube_job_status_failed{reason!=""} > 0, "workload", "$1", "job_name", "(.+?)(-[0-9]{8})?"), "owner_kind", "Job", "", "")
            and on (cluster, namespace, workload) builtin:kubernetes_jobs_failing
          )
          or on (cluster, namespace, workload, owner_kind) 2 * group by (cluster, namespace, workload, owner_kind, reason) (
            label_replace(builtin:kubernetes_jobs_failing, "reason", "Failed", "", "")
          )
      # The firing workload alerts that must go on, because the workload still has some reason, or because kube-state-metrics is
      # absent. So the first alert of a workload stays its only one, and a changed reason does not page again.
      - record: builtin:kubernetes_still_firing
        expr: |-
          group by (cluster, namespace, workload, owner_kind, alertname) (
            ALERTS{alertname=~"WorkloadFails|PodsRefused|JobFailed", alertstate="firing", builtin="kubernetes"}
            and on (cluster, namespace, workload, owner_kind) builtin:kubernetes_reason
            or ALERTS{alertname=~"WorkloadFails|PodsRefused|JobFailed", alertstate="firing", builtin="kubernetes"}
            and on (cluster) ALERTS{alertname="KubeStateMetricsAbsent", builtin="kubernetes"}
          )

      # A pod has not been healthy for five minutes, or was killed for memory. Or a pod or the whole workload is mostly down.
      # Each pod has its own five minutes, so a long rollout of healthy pods is quiet.
      # The part with "offset 4m" requires that the pod was already seen unhealthy. That protects a cluster that was switched off: all
      # its pods have just restarted, and none was seen healthy in the last five minutes.
      # The final "unless" keeps a workload from having two alerts. PodsRefused and JobFailed have the same guard.
      - alert: WorkloadFails
        expr: |-
          group by (cluster, namespace, workload, owner_kind) (
            (builtin:kubernetes_pod_unhealthy unless last_over_time(builtin:kubernetes_pod_healthy[5m]))
            and last_over_time(builtin:kubernetes_pod_unhealthy[10m] offset 4m)
            and on (cluster, namespace, pod) kube_pod_created < time() - 300
            or builtin:kubernetes_pod_oom_killed > time() - 300
            or builtin:kubernetes_pod_mostly_down or builtin:kubernetes_workload_mostly_down
            or builtin:kubernetes_still_firing{alertname="WorkloadFails"}
          ) unless on (cluster, namespace, workload, owner_kind) ALERTS{alertname=~"PodsRefused|JobFailed", alertstate="firing", builtin="kubernetes"}
        for: 2m
        keep_firing_for: 3m
        labels: {builtin: kubernetes, severity: critical}
        annotations:
          # The summary looks up the workload's highest-ranked reason, and says it in words. The next two alerts share these
          # annotations.
          summary: &summary >-
            {{ $labels.namespace }}/{{ $labels.workload }}
            {{ with printf "topk(1, last_over_time(builtin:kubernetes_reason{cluster=%q, namespace=%q, workload=%q, owner_kind=%q}[2m]))"
              $labels.cluster $labels.namespace $labels.workload $labels.owner_kind | query }}
              {{- $reason := first . | label "reason" }}{{ $container := first . | label "container" }}
              {{- $pod := printf "cluster=%q, namespace=%q, pod=%q" $labels.cluster $labels.namespace (first . | label "pod") }}
              {{- if eq $reason "OOMKilled" }}is killed for memory
                {{- with printf "last_over_time({__name__=~'kube_pod_(init_)?container_resource_limits', resource='memory', %s, container=%q}[2m])" $pod $container | query -}}
                  , at a limit of {{ first . | value | humanize1024 | reReplaceAll "^([0-9.]+)(.*)" "$1 ${2}B" }}
                {{- end }}
              {{- else if match "Image" $reason }}cannot pull its image
                {{- with printf "last_over_time({__name__=~'kube_pod_(init_)?container_info', %s, container=%q}[2m])" $pod $container | query }} {{ first . | label "image_spec" }}{{ end }}
              {{- else if eq $reason "CreateContainerConfigError" }}cannot start: its container {{ $container }} lacks a Secret or a ConfigMap, or has a wrong setting
              {{- else if eq $reason "ContainerCreating" }}cannot start: a pod waits for a volume, its network or its image
              {{- else if eq $reason "UnboundClaim" }}cannot be scheduled, and its volume claim is not bound
              {{- else if eq $reason "Unschedulable" }}cannot be scheduled: no node fits its pod
              {{- else if eq $reason "NotReady" }}has a pod that is not ready
              {{- else if eq $reason "OftenNotReady" }}has a pod that is not ready for half of the time or more
              {{- else if eq $reason "FailedCreate" }}cannot create its pods: see its event FailedCreate
              {{- else if eq $reason "BackoffLimitExceeded" }}has failed, and has no retry left
              {{- else if eq $reason "DeadlineExceeded" }}has failed: it ran longer than its deadline
              {{- else if eq $reason "Failed" "Evicted" }}has failed
              {{- else if eq $reason "Error" "Completed" "CrashLoopBackOff" }}
                {{- if eq $labels.owner_kind "Job" }}fails{{ else }}keeps restarting{{ end }}: its container {{ $container }} exits
                {{- with printf "last_over_time({__name__=~'kube_pod_(init_)?container_status_last_terminated_exitcode', %s, container=%q}[2m])" $pod $container | query }} with code {{ first . | value }}
                  {{- if eq (first . | value) 137.0 143.0 }}, so something stops it, such as a failed probe or hook{{ end }}
                {{- else }}{{ if ne $reason "Completed" }} with an error{{ end }}{{ end }}
              {{- else }}cannot run its container {{ $container }}: {{ $reason }}{{ end }}
            {{- else }}was failing when kube-state-metrics last reported{{ end }}
            {{- with $labels.cluster }} (cluster {{ . }}){{ end }}
          reason: &reason >-
            {{ range $i, $r := printf "group by (reason) (last_over_time(builtin:kubernetes_reason{cluster=%q, namespace=%q, workload=%q, owner_kind=%q}[2m]))"
              $labels.cluster $labels.namespace $labels.workload $labels.owner_kind | query | sortByLabel "reason" }}
              {{- if $i }}, {{ end }}{{ $r.Labels.reason }}
            {{- end }}
          dashboard_url: &dashboard >-
            {{ $externalURL }}/#/views?builtin=kubernetes-workload&var-cluster={{ urlquery $labels.cluster -}}
            &var-namespace={{ urlquery $labels.namespace }}&var-workload={{ urlquery $labels.workload }}
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/KUBERNETES-ALERTS&section=a-workload-fails'
      # Kubernetes does not create the pods that a workload asks for. No metric says why: a quota, a policy, a missing ServiceAccount.
      - alert: PodsRefused
        expr: |-
          group by (cluster, namespace, workload, owner_kind) (
            builtin:kubernetes_pods_missing or builtin:kubernetes_still_firing{alertname="PodsRefused"}
          ) unless on (cluster, namespace, workload, owner_kind) ALERTS{alertname="WorkloadFails", alertstate="firing", builtin="kubernetes"}
        for: 5m
        keep_firing_for: 3m
        labels: {builtin: kubernetes, severity: critical}
        annotations:
          summary: *summary
          reason: *reason
          dashboard_url: *dashboard
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/KUBERNETES-ALERTS&section=pods-are-refused'
      # A Job has failed, and no later run of its CronJob has succeeded.
      - alert: JobFailed
        expr: |-
          group by (cluster, namespace, workload, owner_kind) (
            builtin:kubernetes_jobs_failing or builtin:kubernetes_still_firing{alertname="JobFailed"}
          ) unless on (cluster, namespace, workload, owner_kind) ALERTS{alertname="WorkloadFails", alertstate="firing", builtin="kubernetes"}
        for: 5m
        labels: {builtin: kubernetes, severity: warning}
        annotations:
          summary: *summary
          reason: *reason
          dashboard_url: *dashboard
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/KUBERNETES-ALERTS&section=a-job-has-failed'

  - name: kubernetes-volumes
    interval: 30s
    rules:
      # The free share of each claim's space or inodes, whichever is less. The share of space leaves out reserved blocks, as df does.
      # A claim that is read-only is meant to be full.
      - record: builtin:kubernetes_volume_free_ratio
        expr: |-
          min by (cluster, namespace, persistentvolumeclaim) (
            kubelet_volume_stats_inodes_free / kubelet_volume_stats_inodes
            < kubelet_volume_stats_available_bytes / (kubelet_volume_stats_available_bytes + kubelet_volume_stats_used_bytes)
            or kubelet_volume_stats_available_bytes / (kubelet_volume_stats_available_bytes + kubelet_volume_stats_used_bytes)
            or kubelet_volume_stats_available_bytes / kubelet_volume_stats_capacity_bytes
          ) unless on (cluster, namespace, persistentvolumeclaim) (
            last_over_time(kube_persistentvolumeclaim_access_mode{access_mode="ReadOnlyMany"}[1h])
            unless on (cluster, namespace, persistentvolumeclaim) last_over_time(kube_persistentvolumeclaim_access_mode{access_mode=~"ReadWrite.+"}[1h])
          )
      # A persistent volume runs out of room. The three parts of the expression:
      #  1. Less than 5 % is free.
      #  2. Less than 15 % is free, and the trends of the last hour and of the last four minutes both reach zero within six hours.
      #  3. The alert already fires, and less than 15 % is free.
      # The ranges of two minutes bridge a failed scrape of the kubelet.
      - alert: VolumeFillsUp
        expr: |-
          last_over_time(builtin:kubernetes_volume_free_ratio[2m]) < 0.05
          or last_over_time(builtin:kubernetes_volume_free_ratio[2m]) < 0.15
          and predict_linear(builtin:kubernetes_volume_free_ratio[1h], 6 * 3600) < 0
          and predict_linear(builtin:kubernetes_volume_free_ratio[4m], 6 * 3600) < 0
          or last_over_time(builtin:kubernetes_volume_free_ratio[2m]) < 0.15
          and on (cluster, namespace, persistentvolumeclaim) ALERTS{alertname="VolumeFillsUp", alertstate="firing", builtin="kubernetes"}
        for: 5m
        keep_firing_for: 5m
        labels: {builtin: kubernetes, severity: critical}
        annotations:
          summary: >-
            The volume {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }}{{ with $labels.cluster }} of the cluster {{ . }}{{ end }}
            {{- $claim := printf "{cluster=%q, namespace=%q, persistentvolumeclaim=%q}" $labels.cluster $labels.namespace $labels.persistentvolumeclaim }}
            has {{ $value | humanizePercentage }} of its
            {{ if printf "last_over_time(kubelet_volume_stats_inodes_free%s[2m]) / last_over_time(kubelet_volume_stats_inodes%s[2m]) <= %g"
              $claim $claim $value | query }}inodes{{ else }}space{{ end }} left
          dashboard_url: '{{ $externalURL }}/#/views?builtin=kubernetes-namespace&var-cluster={{ urlquery $labels.cluster }}&var-namespace={{ urlquery $labels.namespace }}'
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/KUBERNETES-ALERTS&section=a-volume-fills'
