//go:build sd_kubernetes

package discoveries

import _ "github.com/prometheus/prometheus/discovery/kubernetes" // kubernetes_sd_configs
