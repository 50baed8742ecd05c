package otlp

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/series"
)

// resourceJSON is a ResourceMetrics message. Its attributes are written as key=value, with spaces between them.
func resourceJSON(attributes, scope, metrics string) string {
	var list []string
	for pair := range strings.FieldsSeq(attributes) {
		key, value, _ := strings.Cut(pair, "=")
		list = append(list, fmt.Sprintf(`{"key":%q,"value":{"stringValue":%q}}`, key, value))
	}
	return fmt.Sprintf(`{"resource":{"attributes":[%s]},"scopeMetrics":[{"scope":{"name":%q},"metrics":[%s]}]}`,
		strings.Join(list, ","), scope, metrics)
}

func TestSeparateResources(t *testing.T) {
	const process = "host.name=web1 process.pid=7 process.command_line=run--password=x host.ip=192.0.2.1"
	for name, c := range map[string]struct {
		options    Options
		attributes string
		want       []string
	}{
		"the default": {attributes: process, want: []string{`{__name__="m"}`}},
		"a process": {Options{SeparateResources: true}, process, []string{
			`{__name__="m", host_name="web1", process_pid="7"}`,
			`{__name__="target_info", host_ip="192.0.2.1", host_name="web1", process_pid="7"}`,
		}},
		"nothing to look up": {Options{SeparateResources: true}, "host.name=web1", []string{`{__name__="m", host_name="web1"}`}},
		"a container": {
			Options{SeparateResources: true}, "k8s.cluster.uid=c k8s.pod.name=p k8s.pod.uid=u container.id=i container.image.tag=v1", []string{
				`{__name__="m", k8s_cluster_uid="c", k8s_pod_name="p"}`,
				`{__name__="target_info", container_id="i", container_image_tag="v1", k8s_cluster_uid="c", k8s_pod_name="p", k8s_pod_uid="u"}`,
			},
		},
		"a table": {Options{SeparateResources: true}, "service.namespace=a service.name=db service.instance.id=i postgresql.table.name=t", []string{
			`{__name__="m", instance="i", job="a/db", postgresql_table_name="t"}`,
			`{__name__="target_info", instance="i", job="a/db", postgresql_table_name="t"}`,
		}},
		"a namespace without a service": {Options{SeparateResources: true}, "service.namespace=a", []string{`{__name__="m", service_namespace="a"}`}},
		"both lists": {Options{SeparateResources: true, Promote: []string{"host.ip"}, Ignore: []string{"process.pid"}}, process, []string{
			`{__name__="m", host_ip="192.0.2.1", host_name="web1"}`,
			`{__name__="target_info", host_ip="192.0.2.1", host_name="web1", process_pid="7"}`,
		}},
		"a command line beside a list": {
			Options{Promote: []string{"host.name"}}, "service.name=a host.name=h process.command_line=run",
			[]string{`{__name__="m", host_name="h", job="a"}`, `{__name__="target_info", host_name="h", job="a"}`},
		},
		"the interfaces of a host": {
			Options{SeparateResources: true}, "host.interface=eth0", []string{`{__name__="m"}`, `{__name__="target_info", host_interface="eth0"}`},
		},
		"an attribute without a label name": {Options{SeparateResources: true}, "host.name=h 場所=a", []string{`{__name__="m", host_name="h"}`}},
		"a command line on request": {
			Options{SeparateResources: true, Promote: []string{"process.command_line"}}, "process.command_line=run",
			[]string{`{__name__="m", process_command_line="run"}`},
		},
	} {
		body := `{"resourceMetrics":[` + resourceJSON(c.attributes, "", `{"name":"m","gauge":{"dataPoints":[{"timeUnixNano":1,"asInt":1}]}}`) + `]}`
		d := NewDecoder(c.options)
		for range 2 {
			var b series.Batch
			if err := d.Decode(&b, protobufOf(t, []byte(body))); err != nil {
				t.Fatal(err)
			}
			var got []string
			for row := range b.Rows {
				got = append(got, b.Labels(row).String())
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		}
	}
}
