package operator

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/units"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"

	"github.com/varve-db/varve/internal/regexlimit"
)

// defaultInterval is the Operator's, on which charts rely when they set only a timeout.
const defaultInterval = model.Duration(30 * time.Second)

// Job is the scrape job of one endpoint.
type Job struct {
	// Config is validated. It has no ServiceDiscoveryConfigs, whose type would link Kubernetes's client.
	Config *config.ScrapeConfig
	// Discoveries find the job's targets. No selector narrows them, so all monitors of a namespace can share one.
	Discoveries []Discovery

	policy Policy
	// namespace is the monitor's own.
	namespace string
	// steps are the rules of Config.RelabelConfigs, each with its sentence.
	steps []step
}

// Discovery is one entry of kubernetes_sd_configs. Equal values find the same targets.
type Discovery struct {
	// Role is endpointslice or pod.
	Role string
	// Namespace is empty for all namespaces.
	Namespace string
	// Node attaches the labels of each target's node.
	Node bool
}

// The roles of a Discovery.
const (
	roleSlice = "endpointslice"
	rolePod   = "pod"
)

// YAML returns the entry as Prometheus reads it.
func (d Discovery) YAML() string {
	text := "{role: " + d.Role
	if d.Namespace != "" {
		text += fmt.Sprintf(", namespaces: {names: [%q]}", d.Namespace)
	}
	if d.Node {
		text += ", attach_metadata: {node: true}"
	}
	return text + "}"
}

// monitor is a ServiceMonitor or a PodMonitor while its jobs are built.
type monitor struct {
	*Result
	spec        monitorSpec
	discoveries []Discovery
	// selection has the steps of spec.selector, which all jobs share.
	selection []step
	// patterns bounds the regular expressions of a confined monitor.
	patterns regexlimit.Budget
}

// addJobs translates a monitor.
func (r *Result) addJobs(text json.RawMessage) error {
	m := monitor{Result: r}
	if err := decodeSpec(r.Kind, text, &m.spec); err != nil {
		return err
	}
	endpoints := slices.Concat(m.spec.Endpoints, m.spec.PodEndpoints)
	r.Usage.Jobs = len(endpoints)
	if err := cmp.Or(r.Fits(Usage{}), m.checkSize(len(text)), m.findDiscoveries()); err != nil {
		return err
	}
	if err := m.findSelection(); err != nil {
		return err
	}
	for i, endpoint := range endpoints {
		job, err := m.job(i, endpoint)
		if err != nil {
			return err
		}
		r.Jobs = append(r.Jobs, job)
	}
	return nil
}

func (r *Result) endpointsField() string {
	if r.Kind == PodMonitor {
		return "spec.podMetricsEndpoints"
	}
	return "spec.endpoints"
}

func (m *monitor) findDiscoveries() error {
	if !slices.Contains([]string{"", "RelabelConfig", "RoleSelector"}, m.spec.SelectorMechanism) {
		return refuse("spec.selectorMechanism", "must be RelabelConfig or RoleSelector")
	}
	if !slices.Contains([]string{"", "Endpoints", "EndpointSlice"}, m.spec.ServiceDiscoveryRole) {
		return refuse("spec.serviceDiscoveryRole", "must be Endpoints or EndpointSlice")
	}
	namespaces, err := m.namespaces()
	if err != nil {
		return err
	}
	role := roleSlice
	if m.Kind == PodMonitor {
		role = rolePod
	}
	for _, namespace := range namespaces {
		m.discoveries = append(m.discoveries, Discovery{Role: role, Namespace: namespace, Node: m.spec.AttachMetadata.Node})
	}
	return nil
}

// namespaces returns those that the monitor selects. The empty name stands for all.
func (m *monitor) namespaces() ([]string, error) {
	selector := m.spec.NamespaceSelector
	if selector.Any && !m.policy.Trusted {
		return nil, refuse("spec.namespaceSelector.any",
			"selects other namespaces: %s, so remove it to select %s", needsTrust, quote(m.Namespace))
	}
	if selector.Any {
		return []string{""}, nil
	}
	if len(selector.MatchNames) == 0 {
		return []string{m.Namespace}, nil
	}
	for i, name := range selector.MatchNames {
		path := item("spec.namespaceSelector.matchNames", i)
		switch {
		case name == m.Namespace:
		case name != "" && !validNamespace.MatchString(name):
			return nil, refuse(path, "is not the name of a namespace")
		case !m.policy.Trusted && name == "":
			return nil, refuse(path, "is empty, and so selects all namespaces: %s", needsTrust)
		case !m.policy.Trusted:
			return nil, refuse(path, "selects the namespace %s: %s", quote(name), needsTrust)
		}
	}
	if slices.Contains(selector.MatchNames, "") {
		return []string{""}, nil
	}
	return slices.Compact(slices.Sorted(slices.Values(selector.MatchNames))), nil
}

// job builds the job of endpoint i.
func (m *monitor) job(i int, e endpointSpec) (*Job, error) {
	path := item(m.endpointsField(), i)
	c := config.DefaultScrapeConfig
	prefix := "serviceMonitor"
	if m.Kind == PodMonitor {
		prefix = "podMonitor"
	}
	c.JobName = fmt.Sprintf("%s/%s/%s/%d", prefix, m.Namespace, m.Name, i)
	job := &Job{Config: &c, Discoveries: m.discoveries, policy: m.policy, namespace: m.Namespace}
	err := cmp.Or(m.setRequest(&c, path, e), m.setClient(&c.HTTPClientConfig, path, e), m.setLimits(&c), m.setFormats(&c))
	if err != nil {
		return nil, err
	}
	if err := m.setRelabeling(job, path, e); err != nil {
		return nil, err
	}
	if err := c.Validate(*m.policy.Global); err != nil {
		return nil, refuse(path, "is invalid: %v", err)
	}
	if !m.policy.Trusted {
		job.confineLimits()
	}
	return job, nil
}

// setRequest says what is scraped, when, and whose labels and times count.
func (m *monitor) setRequest(c *config.ScrapeConfig, path string, e endpointSpec) error {
	c.Scheme = cmp.Or(strings.ToLower(e.Scheme), c.Scheme)
	c.MetricsPath = cmp.Or(e.Path, c.MetricsPath)
	c.Params = e.Params
	c.ScrapeInterval = cmp.Or(e.Interval, defaultInterval)
	c.ScrapeTimeout = e.ScrapeTimeout
	c.HonorLabels = e.HonorLabels
	c.HonorTimestamps = onByDefault(e.HonorTimestamps)
	c.TrackTimestampsStaleness = e.TrackTimestampsStaleness
	if c.Scheme != "http" && c.Scheme != "https" {
		return refuse(path+".scheme", "must be http or https")
	}
	if c.ScrapeTimeout > c.ScrapeInterval {
		return refuse(path+".scrapeTimeout", "is %s, which is longer than the interval of %s", c.ScrapeTimeout, c.ScrapeInterval)
	}
	return m.policy.checkInterval(path+".interval", c.ScrapeInterval)
}

func (m *monitor) setClient(c *commonconfig.HTTPClientConfig, path string, e endpointSpec) error {
	// A redirect would take a confined job to any address.
	c.FollowRedirects = onByDefault(e.FollowRedirects) && m.policy.Trusted
	c.EnableHTTP2 = onByDefault(e.EnableHTTP2)
	if e.BearerTokenFile != "" {
		c.Authorization = &commonconfig.Authorization{Type: "Bearer", CredentialsFile: e.BearerTokenFile}
	}
	tls := e.TLSConfig
	c.TLSConfig = commonconfig.TLSConfig{
		InsecureSkipVerify: tls.InsecureSkipVerify, ServerName: tls.ServerName, CAFile: tls.CAFile,
		MinVersion: commonconfig.TLSVersions[tls.MinVersion], MaxVersion: commonconfig.TLSVersions[tls.MaxVersion],
	}
	const versions = "must be TLS10, TLS11, TLS12 or TLS13"
	switch {
	case tls.MinVersion != "" && c.TLSConfig.MinVersion == 0:
		return refuse(path+".tlsConfig.minVersion", versions)
	case tls.MaxVersion != "" && c.TLSConfig.MaxVersion == 0:
		return refuse(path+".tlsConfig.maxVersion", versions)
	case tls.MaxVersion != "" && c.TLSConfig.MaxVersion < c.TLSConfig.MinVersion:
		return refuse(path+".tlsConfig.maxVersion", "is lower than minVersion")
	}
	return cmp.Or(
		m.policy.checkFile(path+".bearerTokenFile", e.BearerTokenFile, accountToken),
		m.policy.checkFile(path+".tlsConfig.caFile", tls.CAFile, accountCA),
	)
}

func (m *monitor) setLimits(c *config.ScrapeConfig) error {
	c.SampleLimit = m.spec.SampleLimit
	c.TargetLimit = m.spec.TargetLimit
	c.LabelLimit = m.spec.LabelLimit
	c.LabelNameLengthLimit = m.spec.LabelNameLengthLimit
	c.LabelValueLengthLimit = m.spec.LabelValueLengthLimit
	c.KeepDroppedTargets = m.spec.KeepDroppedTargets
	size, err := units.ParseBase2Bytes(cmp.Or(m.spec.BodySizeLimit, "0"))
	if err != nil || size < 0 {
		return refuse("spec.bodySizeLimit", "must be a size such as 10MB")
	}
	c.BodySizeLimit = size
	return nil
}

// setFormats sets the protocols, and the handling of histograms.
func (m *monitor) setFormats(c *config.ScrapeConfig) error {
	c.ScrapeProtocols = m.spec.ScrapeProtocols
	c.ScrapeFallbackProtocol = m.spec.FallbackScrapeProtocol
	c.ScrapeNativeHistograms = m.spec.ScrapeNativeHistograms
	c.AlwaysScrapeClassicHistograms = m.spec.ScrapeClassicHistograms
	c.ConvertClassicHistogramsToNHCB = m.spec.ConvertClassicHistogramsToNHCB
	c.NativeHistogramBucketLimit = m.spec.NativeHistogramBucketLimit
	for i, protocol := range c.ScrapeProtocols {
		if err := protocol.Validate(); err != nil {
			return refuse(item("spec.scrapeProtocols", i), "is invalid: %v", err)
		}
	}
	if err := c.ScrapeFallbackProtocol.Validate(); err != nil && c.ScrapeFallbackProtocol != "" {
		return refuse("spec.fallbackScrapeProtocol", "is invalid: %v", err)
	}
	// The factor is a quantity of Kubernetes, whose clients write 1.1 as 1100m.
	text := cmp.Or(m.spec.NativeHistogramMinBucketFactor.text, "0")
	factor, err := strconv.ParseFloat(strings.NewReplacer("m", "e-3", "u", "e-6", "n", "e-9", "k", "e3").Replace(text), 64)
	if err != nil || !(factor >= 0) {
		return refuse("spec.nativeHistogramMinBucketFactor", "must be a number such as 1.1")
	}
	c.NativeHistogramMinBucketFactor = factor
	return nil
}

func onByDefault(setting *bool) bool { return setting == nil || *setting }
