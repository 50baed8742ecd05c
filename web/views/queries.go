package views

import (
	"cmp"
	"context"
	"strings"

	"github.com/varve-db/varve/series"
)

// builtInMetrics are those of the views in node.ts, collector.ts and services.ts of web/ui/src/overview/views.
const builtInMetrics = `node_cpu_seconds_total node_load1 node_load5 node_load15 node_boot_time_seconds
node_memory_MemTotal_bytes node_memory_MemAvailable_bytes node_memory_SwapTotal_bytes node_memory_SwapFree_bytes
node_disk_io_time_seconds_total node_disk_read_bytes_total node_disk_written_bytes_total
node_filesystem_avail_bytes node_filesystem_size_bytes node_filesystem_free_bytes
node_network_receive_bytes_total node_network_receive_errs_total node_network_receive_drop_total
node_network_transmit_bytes_total node_network_transmit_errs_total node_network_transmit_drop_total
system_cpu_time_seconds_total system_cpu_logical_count system_uptime_seconds
system_cpu_load_average_1m system_cpu_load_average_5m system_cpu_load_average_15m
system_memory_usage_bytes system_memory_limit_bytes system_memory_utilization_ratio system_paging_usage_bytes
system_disk_io_time_seconds_total system_disk_io_bytes_total system_filesystem_usage_bytes
system_network_io_bytes_total system_network_errors_total system_network_dropped_total
probe_duration_seconds probe_failed_due_to_regex probe_http_status_code
probe_success probe_ssl_earliest_cert_expiry node_systemd_unit_state
apache_up haproxy_up memcached_up mongodb_up mysql_up nginx_up pg_up pgbouncer_up phpfpm_up rabbitmq_up redis_up`

// builtInHistograms are those of requests.ts in the same folder, without their units.
const builtInHistograms = `http_server_request_duration http_server_duration rpc_server_call_duration rpc_server_duration
http_client_request_duration http_client_duration db_client_operation_duration traces_span_metrics_duration duration`

// kubernetesMetrics are those of the folder kubernetes beside these files.
const kubernetesMetrics = `container_cpu_usage_seconds_total container_memory_working_set_bytes
container_cpu_cfs_periods_total container_cpu_cfs_throttled_periods_total
kubelet_volume_stats_available_bytes kubelet_volume_stats_capacity_bytes kubelet_volume_stats_used_bytes
kube_node_spec_unschedulable kube_node_status_allocatable kube_node_status_condition kube_persistentvolumeclaim_status_phase
kube_cronjob_spec_suspend kube_cronjob_status_last_successful_time kube_job_failed kube_job_status_start_time
kube_daemonset_metadata_generation kube_daemonset_status_current_number_scheduled kube_daemonset_status_desired_number_scheduled
kube_deployment_status_condition kube_replicaset_created kube_replicaset_spec_replicas
kube_statefulset_replicas kube_statefulset_status_replicas kube_statefulset_status_replicas_ready kube_statefulset_status_update_revision
kube_pod_completion_time kube_pod_created kube_pod_deletion_timestamp kube_pod_info kube_pod_owner kube_pod_spec_volumes_persistentvolumeclaims_info
kube_pod_status_phase kube_pod_status_ready kube_pod_status_reason kube_pod_status_unschedulable kube_pod_init_container_status_running`

// containerMetrics follow kube_pod_container_ and kube_pod_init_container_.
const containerMetrics = `info resource_limits resource_requests status_restarts_total status_waiting_reason
status_last_terminated_exitcode status_last_terminated_reason`

// Queries calls read with the queries of all views of a tenant, and with the metrics of the built-in views, until ctx ends.
// A matcher with a variable matches every value. Read reports whether the query is valid.
func (s *Store) Queries(ctx context.Context, tenant series.TenantID, read func(query string) (valid bool)) error {
	for _, name := range builtInNames() {
		read(name)
	}
	var fault error
	err := s.walk(tenant, func(key, value []byte) bool {
		var view View
		view, fault = decode(key, value)
		for _, query := range view.queries() {
			readWidened(query, view.Variables, read)
		}
		return fault == nil && ctx.Err() == nil
	})
	return cmp.Or(err, fault, ctx.Err())
}

func builtInNames() []string {
	all := append(strings.Fields(builtInMetrics), strings.Fields(kubernetesMetrics)...)
	for _, name := range strings.Fields(containerMetrics) {
		all = append(all, "kube_pod_container_"+name, "kube_pod_init_container_"+name)
	}
	for _, histogram := range strings.Fields(builtInHistograms) {
		for _, name := range []string{histogram + "_seconds", histogram + "_milliseconds"} {
			all = append(all, name, name+"_count", name+"_sum", name+"_bucket")
		}
	}
	return all
}

// queries returns the texts of a view that read metrics.
func (v *View) queries() (all []string) {
	for _, panel := range v.Panels {
		all = append(all, panel.Queries...)
	}
	if v.Deployments != "" {
		all = append(all, v.Deployments)
	}
	for _, variable := range v.Variables {
		if variable.Match != "" {
			all = append(all, variable.Match)
		}
	}
	return all
}
