//go:build sd_all

package discoveries

import _ "github.com/prometheus/prometheus/discovery/install" // every kind
