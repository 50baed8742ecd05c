//go:build sd_kubernetes || sd_all

package discoveries

import (
	"net/http"
	"strings"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// HasKubernetes says whether this build can use a Cluster.
const HasKubernetes = true

// Connect returns a client with the cluster's credentials, and the URL of its API server. It sends no request.
func (c Cluster) Connect() (client *http.Client, server string, err error) {
	var settings *rest.Config
	if c.Kubeconfig == "" {
		settings, err = rest.InClusterConfig()
	} else {
		settings, err = clientcmd.BuildConfigFromFlags("", c.Kubeconfig)
	}
	if err != nil {
		return nil, "", err
	}
	settings.UserAgent = c.UserAgent
	address, _, err := rest.DefaultServerUrlFor(settings)
	if err != nil {
		return nil, "", err
	}
	client, err = rest.HTTPClientFor(settings)
	return client, strings.TrimSuffix(address.String(), "/"), err
}

// Discovery returns that of a role in a namespace, or in all if that is empty. With node, targets have their node's labels too.
func (c Cluster) Discovery(role, namespace string, node bool) discovery.Config {
	found := kubernetes.DefaultSDConfig
	found.Role = kubernetes.Role(role)
	found.KubeConfig = c.Kubeconfig
	found.AttachMetadata.Node = node
	if namespace != "" {
		found.NamespaceDiscovery.Names = []string{namespace}
	}
	return &found
}

// ParseSelector returns a test of an object's labels. The text is a label selector as kubectl takes it.
func ParseSelector(text string) (func(map[string]string) bool, error) {
	selector, err := labels.Parse(text)
	if err != nil {
		return nil, err
	}
	return func(set map[string]string) bool { return selector.Matches(labels.Set(set)) }, nil
}
