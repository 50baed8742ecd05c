package definition

import (
	_ "embed"
	"errors"
	"sync/atomic"
)

// The paths of the built-in rule files. Stored alerts name their group by its path, so these must not change.
const (
	HostAlerts       = "builtin:host-alerts"
	ServiceAlerts    = "builtin:service-alerts"
	KubernetesAlerts = "builtin:kubernetes-alerts"
	OwnAlerts        = "builtin:own-alerts"
	// The recordings come with HostAlerts and with ServiceAlerts, which read them.
	targetRecordings    = "builtin:targets"
	collectorRecordings = "builtin:collector"
)

var (
	//go:embed hosts.yml
	hostAlerts string
	//go:embed services.yml
	serviceAlerts string
	//go:embed kubernetes.yml
	kubernetesAlerts string
	//go:embed targets.yml
	targets string
	//go:embed collector.yml
	collector string
	ownAlerts atomic.Value // of string
)

// RegisterOwnAlerts provides the text of OwnAlerts. It is a part of the manual, which only the command may import.
func RegisterOwnAlerts(text string) { ownAlerts.Store(text) }

// builtinTexts returns the built-in files by their paths.
func builtinTexts() map[string]string {
	own, _ := ownAlerts.Load().(string)
	return map[string]string{
		HostAlerts: hostAlerts, ServiceAlerts: serviceAlerts, KubernetesAlerts: kubernetesAlerts, OwnAlerts: own,
		targetRecordings: targets, collectorRecordings: collector,
	}
}

func isBuiltin(path string) bool {
	_, ok := builtinTexts()[path]
	return ok || path == DefaultOwnAlerts
}

func (p Parser) builtin(path string) File {
	if path == DefaultOwnAlerts {
		return p.defaultOwnAlerts()
	}
	text := builtinTexts()[path]
	if text == "" {
		return File{Path: path, Errors: []error{errors.New("this program was built without these alerts")}}
	}
	return p.File(path, []byte(text))
}
