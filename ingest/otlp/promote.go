package otlp

import (
	"slices"
	"strings"
)

// With Options.SeparateResources, every resource attribute becomes a label, apart from those in the two lists below.
// A gap in a list of promoted names would merge series for good, whereas a gap in these lists only costs series.
// Any change of the lists renames the series of existing installations. A name with * at its end is a prefix.

// commandAttributes may hold passwords, so target_info lacks them too.
var commandAttributes = []string{
	"container.command", "container.command_args", "container.command_line",
	"process.command", "process.command_args", "process.command_line", "process.environment_variable.*", "process.title",
}

// descriptiveAttributes change at a restart or an upgrade, or with an address, while the resource stays the same.
var descriptiveAttributes = []string{
	"container.hostname", "container.id", "container.image.*", "container.runtime.version",
	"host.cpu.*", "host.interface", "host.ip", "host.mac",
	"k8s.container.restart_count", "k8s.container.status.*", "k8s.kubelet.version", "k8s.pod.ip", "k8s.pod.start_time",
	// The uid of a cluster is missing here, because it may be all that tells two clusters apart.
	"k8s.cronjob.uid", "k8s.daemonset.uid", "k8s.deployment.uid", "k8s.hpa.uid", "k8s.job.uid", "k8s.namespace.uid",
	"k8s.node.uid", "k8s.pod.uid", "k8s.replicaset.uid", "k8s.replicationcontroller.uid", "k8s.resourcequota.uid",
	"k8s.service.uid", "k8s.statefulset.uid",
	"os.build_id", "os.description", "os.version",
	"process.cgroup", "process.creation.time", "process.executable.path", "process.parent_pid", "process.runtime.*",
	"redis.version", "telemetry.auto.version", "telemetry.distro.*", "telemetry.sdk.*",
}

func listed(names []string, key string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		if prefix, isPrefix := strings.CutSuffix(name, "*"); isPrefix {
			return strings.HasPrefix(key, prefix)
		}
		return key == name
	})
}

// promotes reports whether a resource attribute becomes a label of each series. The user's lists come first.
// hasJob says that the resource has a service.name, without which no label holds its service.namespace.
func (o *Options) promotes(key string, hasJob bool) bool {
	switch {
	case o.PromoteAll:
		return !slices.Contains(o.Ignore, key)
	case slices.Contains(o.Promote, key):
		return true
	case !o.SeparateResources || slices.Contains(o.Ignore, key):
		return false
	case key == serviceNamespace:
		return !hasJob
	case key == serviceName || key == serviceInstance:
		return false
	}
	return !listed(descriptiveAttributes, key) && !listed(commandAttributes, key)
}

// withholds reports whether a resource attribute is stored nowhere.
func (o *Options) withholds(key string) bool {
	return !o.KeepCommandLines && listed(commandAttributes, key) && !o.promotes(key, true)
}
