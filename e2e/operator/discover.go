package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/kubernetes"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	yamlv2 "go.yaml.in/yaml/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// discoverAll runs Prometheus's own discovery against the cluster, once for each different entry.
func (c cluster) discoverAll(entries []string) (map[string][]group, error) {
	server := httptest.NewServer(c)
	defer server.Close()
	found := map[string][]group{}
	for _, entry := range slices.Compact(slices.Sorted(slices.Values(entries))) {
		groups, err := c.discover(server.URL, entry)
		if err != nil {
			return nil, fmt.Errorf("discover %s: %w", entry, err)
		}
		found[entry] = groups
	}
	return found, nil
}

func (c cluster) discover(address, entry string) ([]group, error) {
	var config kubernetes.SDConfig
	if err := yamlv2.UnmarshalStrict(fmt.Appendf(nil, "{api_server: %q, %s", address, entry[1:]), &config); err != nil {
		return nil, err
	}
	metrics := config.NewDiscovererMetrics(prometheus.NewRegistry(), nil)
	discoverer, err := config.NewDiscoverer(discovery.DiscovererOptions{Logger: quiet, Metrics: metrics})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	updates := make(chan []*targetgroup.Group)
	go discoverer.Run(ctx, updates)
	bySource := map[string]group{}
	for wanted := c.countGroups(config); len(bySource) < wanted; {
		select {
		case update := <-updates:
			for _, g := range update {
				slices.SortFunc(g.Targets, func(a, b model.LabelSet) int { return cmp.Compare(a.String(), b.String()) })
				bySource[g.Source] = group{g.Labels, g.Targets}
			}
		case <-ctx.Done():
			return nil, errors.New("a group is still missing")
		}
	}
	var groups []group
	for _, source := range slices.Sorted(maps.Keys(bySource)) {
		groups = append(groups, bySource[source])
	}
	return groups, nil
}

// countGroups returns how many groups a discovery sends: one for each object of its role.
func (c cluster) countGroups(config kubernetes.SDConfig) int {
	selector := ""
	if len(config.Selectors) > 0 {
		selector = config.Selectors[0].Label // The Operator gives all roles the same.
	}
	resource := strings.TrimSuffix(string(config.Role), "s") + "s"
	return len(c.list(resource, config.NamespaceDiscovery.Names, selector))
}

func (c cluster) list(resource string, namespaces []string, selector string) []metav1.Object {
	matcher, err := labels.Parse(selector)
	return slices.DeleteFunc(slices.Clone(c[resource]), func(o metav1.Object) bool {
		elsewhere := len(namespaces) > 0 && !slices.Contains(namespaces, o.GetNamespace())
		return err != nil || elsewhere || !matcher.Matches(labels.Set(o.GetLabels()))
	})
}

// ServeHTTP answers the lists and watches of an API server whose objects never change.
func (c cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	query := r.URL.Query()
	switch {
	case query.Has("sendInitialEvents"):
		w.WriteHeader(http.StatusBadRequest) // The client then lists.
	case query.Has("watch"):
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	default:
		var namespaces []string
		if _, rest, ok := strings.Cut(r.URL.Path, "/namespaces/"); ok {
			namespaces = []string{path.Dir(rest)}
		}
		items := c.list(path.Base(r.URL.Path), namespaces, query.Get("labelSelector"))
		_ = json.NewEncoder(w).Encode(map[string]any{"metadata": map[string]string{"resourceVersion": "1"}, "items": items})
	}
}
