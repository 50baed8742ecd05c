package operator

import (
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
)

// The types of this file have the fields that Varve supports. A field is a pointer if its empty
// value means something else than its absence. The tag "only" keeps a field to one kind.

type monitorSpec struct {
	Selector          labelSelector `json:"selector"`
	NamespaceSelector struct {
		Any        bool     `json:"any"`
		MatchNames []string `json:"matchNames"`
	} `json:"namespaceSelector"`
	// SelectorMechanism only says where the Operator filters. Both ways find the same targets.
	SelectorMechanism    string `json:"selectorMechanism"`
	ServiceDiscoveryRole string `json:"serviceDiscoveryRole" only:"ServiceMonitor"`
	AttachMetadata       struct {
		Node bool `json:"node"`
	} `json:"attachMetadata"`

	Endpoints    []endpointSpec `json:"endpoints" only:"ServiceMonitor"`
	PodEndpoints []endpointSpec `json:"podMetricsEndpoints" only:"PodMonitor"`

	JobLabel        string   `json:"jobLabel"`
	TargetLabels    []string `json:"targetLabels" only:"ServiceMonitor"`
	PodTargetLabels []string `json:"podTargetLabels"`

	SampleLimit           uint   `json:"sampleLimit"`
	TargetLimit           uint   `json:"targetLimit"`
	LabelLimit            uint   `json:"labelLimit"`
	LabelNameLengthLimit  uint   `json:"labelNameLengthLimit"`
	LabelValueLengthLimit uint   `json:"labelValueLengthLimit"`
	KeepDroppedTargets    uint   `json:"keepDroppedTargets"`
	BodySizeLimit         string `json:"bodySizeLimit"`

	ScrapeProtocols        []config.ScrapeProtocol `json:"scrapeProtocols"`
	FallbackScrapeProtocol config.ScrapeProtocol   `json:"fallbackScrapeProtocol"`

	ScrapeNativeHistograms         *bool        `json:"scrapeNativeHistograms"`
	ScrapeClassicHistograms        *bool        `json:"scrapeClassicHistograms"`
	ConvertClassicHistogramsToNHCB *bool        `json:"convertClassicHistogramsToNHCB"`
	NativeHistogramBucketLimit     uint         `json:"nativeHistogramBucketLimit"`
	NativeHistogramMinBucketFactor numberOrText `json:"nativeHistogramMinBucketFactor"`
}

type labelSelector struct {
	MatchLabels      map[string]string `json:"matchLabels"`
	MatchExpressions []requirement     `json:"matchExpressions"`
}

type requirement struct {
	Key      string   `json:"key"`
	Operator string   `json:"operator"`
	Values   []string `json:"values"`
}

type endpointSpec struct {
	Port       string       `json:"port"`
	PortNumber uint         `json:"portNumber" only:"PodMonitor"`
	TargetPort numberOrText `json:"targetPort"`

	Scheme string              `json:"scheme"`
	Path   string              `json:"path"`
	Params map[string][]string `json:"params"`

	Interval      model.Duration `json:"interval"`
	ScrapeTimeout model.Duration `json:"scrapeTimeout"`

	HonorLabels              bool  `json:"honorLabels"`
	HonorTimestamps          *bool `json:"honorTimestamps"`
	TrackTimestampsStaleness bool  `json:"trackTimestampsStaleness"`
	FilterRunning            *bool `json:"filterRunning"`

	Relabelings       []relabelSpec `json:"relabelings"`
	MetricRelabelings []relabelSpec `json:"metricRelabelings"`

	FollowRedirects *bool   `json:"followRedirects"`
	EnableHTTP2     *bool   `json:"enableHttp2"`
	BearerTokenFile string  `json:"bearerTokenFile" only:"ServiceMonitor"`
	TLSConfig       tlsSpec `json:"tlsConfig"`
}

type tlsSpec struct {
	InsecureSkipVerify bool   `json:"insecureSkipVerify"`
	ServerName         string `json:"serverName"`
	MinVersion         string `json:"minVersion"`
	MaxVersion         string `json:"maxVersion"`
	CAFile             string `json:"caFile" only:"ServiceMonitor"`
}

type relabelSpec struct {
	Action       string   `json:"action"`
	SourceLabels []string `json:"sourceLabels"`
	Separator    *string  `json:"separator"`
	Regex        string   `json:"regex"`
	Modulus      uint     `json:"modulus"`
	TargetLabel  string   `json:"targetLabel"`
	Replacement  *string  `json:"replacement"`
}

// rulesSpec is also the form of the rule file, whose keys are the same.
type rulesSpec struct {
	Groups []groupSpec `json:"groups"`
}

type groupSpec struct {
	Name        string            `json:"name"`
	Interval    model.Duration    `json:"interval,omitempty"`
	QueryOffset *model.Duration   `json:"query_offset,omitempty"`
	Limit       int               `json:"limit,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
	Rules       []ruleSpec        `json:"rules"`
	// PartialResponseStrategy is for Thanos. The Operator does not pass it to Prometheus either.
	PartialResponseStrategy string `json:"partial_response_strategy,omitempty"`
}

type ruleSpec struct {
	Record        string            `json:"record,omitempty"`
	Alert         string            `json:"alert,omitempty"`
	Expr          numberOrText      `json:"expr"`
	For           model.Duration    `json:"for,omitempty"`
	KeepFiringFor model.Duration    `json:"keep_firing_for,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"`
	Annotations   map[string]string `json:"annotations,omitempty"`
}

// numberOrText is a field that takes both, as a port's number or its name.
type numberOrText struct {
	text     string
	isNumber bool
}

// MarshalText writes a number as text too, which is what a rule's expr must be.
func (n numberOrText) MarshalText() ([]byte, error) { return []byte(n.text), nil }
