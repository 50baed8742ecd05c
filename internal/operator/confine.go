package operator

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/scrape"
)

// The files that Kubernetes gives every pod. A trusted monitor may name no others.
const (
	accountToken = "/var/run/secrets/kubernetes.io/serviceaccount/token"
	accountCA    = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"
)

// builtinPrefix begins the names of the built-in recordings, and of the groups that replace a built-in alert.
const builtinPrefix = "builtin:"

// reservedMetrics matches the metrics from which the built-in alerts and the restore of alerts read their state.
var reservedMetrics = relabel.MustNewRegexp(builtinPrefix + ".*|ALERTS|ALERTS_FOR_STATE|varve_scraped_target")

// checkFile refuses a file, unless a trusted monitor names the allowed one. A job sends a token file to its targets.
func (p Policy) checkFile(field, path, allowed string) error {
	switch {
	case path == "":
		return nil
	case path != allowed:
		return refuse(field, "names the file %s: the only file that it may name is %s, and only in a trusted namespace", quote(path), allowed)
	case !p.Trusted:
		return refuse(field, "names a file: %s", needsTrust)
	}
	return nil
}

// confineLimits lowers the limits of a validated job. It must not raise the server's bound on a response.
func (j *Job) confineLimits() {
	c := j.Config
	if most := j.policy.Limits.Samples; c.SampleLimit == 0 || c.SampleLimit > most {
		c.SampleLimit = most
	}
	if most := j.policy.Global.BodySizeLimit; most > 0 {
		c.BodySizeLimit = min(c.BodySizeLimit, most)
	}
}

// guardSteps returns the rules that follow an endpoint's relabelings.
func (j *Job) guardSteps() []step {
	// A socket is a file of Varve's pod, so trust does not allow it either.
	steps := []step{{
		rule: filter(relabel.Drop, relabel.MustNewRegexp(".+"), scrape.UnixSocketLabel),
		why: func([]labels.Labels) string {
			return "`relabelings` name a Unix socket, which a monitor may not scrape"
		},
	}}
	if j.policy.Trusted {
		return steps
	}
	return append(steps, step{rule: setLabel(namespaceLabel, j.namespace)})
}

// metricGuards returns the rules that follow an endpoint's metricRelabelings.
func (j *Job) metricGuards() []*relabel.Config {
	if j.policy.Trusted {
		return nil
	}
	const (
		foreign  = "__tmp_foreign_namespace"
		exported = model.ExportedLabelPrefix + namespaceLabel
	)
	rules := []*relabel.Config{
		filter(relabel.Drop, reservedMetrics, model.MetricNameLabel),
		// The group is empty for the monitor's own namespace, and an empty value removes the label.
		copyMatch(foreign, regexp.QuoteMeta(j.namespace)+"|(.*)", namespaceLabel),
	}
	if j.Config.HonorLabels {
		// The page may have both labels. Series that differ only in the exported one must stay apart.
		rules = append(rules, copyMatch(model.ExportedLabelPrefix+exported, ".+;(.+)", foreign, exported))
	}
	return append(rules, copyMatch(exported, "(.+)", foreign), setLabel(foreign, ""), setLabel(namespaceLabel, j.namespace))
}

// Guard returns the check that each target must pass after relabeling, or it must not be scraped. groups is all
// that the job's discoveries found. No relabel rule can do this check, since an earlier rule can forge any label.
func (j *Job) Guard(groups []*targetgroup.Group) func(target labels.Labels) error {
	if j.policy.Trusted {
		return func(labels.Labels) error { return nil }
	}
	pods := podAddresses(groups, j.namespace)
	return func(target labels.Labels) error {
		address := target.Get(model.AddressLabel)
		if !pods[hostAddress(address)] {
			return fmt.Errorf("%s is not the IP address of a pod in %s: only a monitor in a trusted namespace may scrape it",
				quote(address), quote(j.namespace))
		}
		interval, _ := model.ParseDuration(target.Get(model.ScrapeIntervalLabel))
		if time.Duration(interval) < j.policy.Limits.Interval {
			return fmt.Errorf("`relabelings` set the interval %s, which is shorter than %s: %s",
				interval, model.Duration(j.policy.Limits.Interval), needsTrust)
		}
		return nil
	}
}

// podAddresses returns the IP addresses that the kubelets report for the discovered pods of a namespace.
// The addresses of an EndpointSlice do not count, because whoever writes the slice chooses them.
// Neither does that of a finished pod, because a pod of another namespace may have got it since.
func podAddresses(groups []*targetgroup.Group, namespace string) map[netip.Addr]bool {
	addresses := map[netip.Addr]bool{}
	add := func(set model.LabelSet) {
		phase := set[meta+"pod_phase"]
		if address, err := netip.ParseAddr(string(set[metaPodIP])); err == nil && phase != "Succeeded" && phase != "Failed" {
			addresses[address] = true
		}
	}
	for _, group := range groups {
		if group == nil || string(group.Labels[meta+"namespace"]) != namespace {
			continue
		}
		add(group.Labels)
		for _, target := range group.Targets {
			add(target)
		}
	}
	return addresses
}

// hostAddress returns the IP address to which a scrape of host or host:port connects. It is invalid for anything else.
func hostAddress(address string) netip.Addr {
	// The scraper parses its URL from text too, so this sees the host that it sees.
	parsed, err := url.Parse("http://" + address)
	if err != nil || parsed.Host != address {
		return netip.Addr{}
	}
	host, _ := netip.ParseAddr(parsed.Hostname())
	return host
}
