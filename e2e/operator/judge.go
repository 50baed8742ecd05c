package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/prometheus-operator/prometheus-operator/pkg/assets"
	"github.com/prometheus-operator/prometheus-operator/pkg/operator"
	generator "github.com/prometheus-operator/prometheus-operator/pkg/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/yaml"
)

var quiet = slog.New(slog.DiscardHandler)

// judge passes an object through the Operator's checks and its generator.
func judge(object json.RawMessage) (verdict, error) {
	var head metav1.PartialObjectMetadata
	if err := json.Unmarshal(object, &head); err != nil {
		return verdict{}, err
	}
	v := verdict{Kind: head.Kind, Name: head.Name, Object: object}
	var err error
	if v.Kind == monitoring.PrometheusRuleKind {
		err = v.addRules()
	} else {
		err = v.addJobs(head.Namespace)
	}
	return v, err
}

func (v *verdict) addRules() error {
	var object monitoring.PrometheusRule
	if err := json.Unmarshal(v.Object, &object); err != nil {
		return err
	}
	// ValidateRule also clears the fields that Prometheus does not take.
	if errs := operator.ValidateRule(object.Spec, model.UTF8Validation, parser.Options{}); len(errs) > 0 {
		v.Refused = errs[0].Error()
		return nil
	}
	file, err := yaml.Marshal(object.Spec)
	v.RuleFile = string(file)
	return err
}

func (v *verdict) addJobs(namespace string) error {
	// This server has the defaults of the Operator's schema. Among them is the role endpoints.
	server := &monitoring.Prometheus{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "oracle"}}
	server.Spec.ScrapeInterval = "30s"
	server.Spec.EvaluationInterval = "30s"
	store := assets.NewTestStoreBuilder()
	metrics := operator.NewMetrics(prometheus.NewRegistry())
	selector, err := generator.NewResourceSelector(quiet, server, store, nil, metrics, operator.NewFakeRecorder(10, server))
	if err != nil {
		return err
	}
	var services map[string]*monitoring.ServiceMonitor
	var pods map[string]*monitoring.PodMonitor
	if v.Kind == monitoring.ServiceMonitorsKind {
		selected, failure := selector.SelectServiceMonitors(context.Background(), listOne[monitoring.ServiceMonitor](v.Object))
		services, err = selected.ValidResources(), failure
	} else {
		selected, failure := selector.SelectPodMonitors(context.Background(), listOne[monitoring.PodMonitor](v.Object))
		pods, err = selected.ValidResources(), failure
	}
	if err != nil {
		return err
	}
	if len(services)+len(pods) == 0 {
		v.Refused = "the Operator skips it"
		return nil
	}
	g, err := generator.NewConfigGenerator(quiet, server, generator.WithEndpointSliceSupport())
	if err != nil {
		return err
	}
	text, err := g.GenerateServerConfiguration(server, services, pods, nil, nil, store, nil, nil, nil, nil)
	if err != nil {
		return err
	}
	// The Operator's sidecar fills this variable in.
	v.Jobs, err = splitJobs(strings.ReplaceAll(string(text), "$(SHARD)", "0"))
	return err
}

// listOne stands in for the Operator's informer.
func listOne[T any](text json.RawMessage) generator.ListAllByNamespaceFn {
	return func(_ string, _ labels.Selector, add cache.AppendFunc) error {
		object := new(T)
		if err := json.Unmarshal(text, object); err != nil {
			return err
		}
		add(object)
		return nil
	}
}

// splitJobs takes the jobs out of a configuration, and the discovery out of each job.
func splitJobs(text string) (jobs []job, err error) {
	var file struct {
		Jobs []map[string]any `json:"scrape_configs"`
	}
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		return nil, err
	}
	for _, fields := range file.Jobs {
		entries, _ := fields["kubernetes_sd_configs"].([]any)
		if len(entries) != 1 {
			return nil, errors.New("a job has not exactly one discovery")
		}
		delete(fields, "kubernetes_sd_configs")
		config, configErr := json.Marshal(fields)
		entry, entryErr := json.Marshal(entries[0])
		if err := errors.Join(configErr, entryErr); err != nil {
			return nil, err
		}
		jobs = append(jobs, job{string(config), string(entry)})
	}
	return jobs, nil
}
