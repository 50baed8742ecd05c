package discoveries

import (
	"slices"
	"strings"

	"github.com/prometheus/prometheus/discovery"
	_ "github.com/prometheus/prometheus/discovery/consul"    // consul_sd_configs
	_ "github.com/prometheus/prometheus/discovery/dns"       // dns_sd_configs
	_ "github.com/prometheus/prometheus/discovery/file"      // file_sd_configs
	_ "github.com/prometheus/prometheus/discovery/http"      // http_sd_configs
	_ "github.com/prometheus/prometheus/discovery/moby"      // docker_sd_configs, dockerswarm_sd_configs
	_ "github.com/prometheus/prometheus/discovery/nomad"     // nomad_sd_configs
	_ "github.com/prometheus/prometheus/discovery/openstack" // openstack_sd_configs
)

const (
	// Suffix ends the configuration key of every kind but static_configs.
	Suffix = "_sd_configs"
	// Tag is the build tag that links every kind.
	Tag = "sd_all"
)

const allNames = "aws azure consul digitalocean dns docker dockerswarm ec2 ecs elasticache eureka file gce hetzner http ionos " +
	"kubernetes kuma lightsail linode marathon msk nerve nomad oci openstack outscale ovhcloud puppetdb rds scaleway " +
	"serverset stackit triton uyuni vultr"

// Linked returns the sorted configuration keys of the kinds in this build.
func Linked() []string { return keys(discovery.RegisteredConfigNames()) }

// All returns the sorted configuration keys of the kinds in a build with Tag.
func All() []string { return keys(strings.Fields(allNames)) }

func keys(names []string) (list []string) {
	for _, name := range names {
		if name != "static" {
			list = append(list, name+Suffix)
		}
	}
	slices.Sort(list)
	return list
}

// Cluster says how to reach a Kubernetes cluster. Its methods need a build with HasKubernetes.
type Cluster struct {
	Kubeconfig string // empty: the pod's service account
	UserAgent  string
}
