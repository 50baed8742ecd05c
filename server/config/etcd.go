package config

import (
	"errors"
	"net"
	"net/url"
	"time"
)

// Etcd has the settings for etcd's clients. Without Listen they are not served.
type Etcd struct {
	Listen           string
	AdvertiseURL     string
	ProtectedMode    bool
	History          time.Duration
	ProgressInterval time.Duration
	RequestBytesMax  uint64
	TxnOpsMax        int
	ClientsMax       int
}

func (e *Etcd) settings() []Setting {
	return []Setting{
		{Name: "etcd.listen", Default: "", Help: "Address for etcd's clients, gRPC and JSON, such as 127.0.0.1:2379. Users and TLS come from the web configuration. Set it on all nodes of a cluster. Empty: off.",
			value: textValue{&e.Listen}},
		{Name: "etcd.advertise-url", Default: "", Help: "URL of this node in the member list, from which clients learn their endpoints. Empty: made from etcd.listen.",
			value: textValue{&e.AdvertiseURL}},
		{Name: "etcd.protected-mode", Default: "true", Help: "Refuse etcd's clients from other machines while the web configuration requires no credentials.",
			value: boolValue{&e.ProtectedMode}},
		{Name: "etcd.history", Default: "1h", Help: "How long replaced revisions can be read and watched at least; they are compacted within twice that time. With 0, only clients compact.",
			value: durationValue{&e.History}},
		{Name: "etcd.progress-interval", Default: "10m", Help: "Interval of progress notifications to idle watchers that request them.",
			value: durationValue{&e.ProgressInterval}},
		{Name: "etcd.max-request-size", Default: "1536KiB", Help: "Maximum size of one request, and of a fragment of events.",
			value: sizeValue{&e.RequestBytesMax}},
		{Name: "etcd.max-txn-ops", Default: "128", Help: "Maximum number of comparisons, or operations of one branch, in a transaction.",
			value: countValue{&e.TxnOpsMax}},
		{Name: "etcd.max-clients", Default: "10000", Help: "Maximum number of connections from etcd clients.",
			value: countValue{&e.ClientsMax}},
	}
}

// On reports whether the node serves etcd's clients.
func (e Etcd) On() bool { return e.Listen != "" }

func (e *Etcd) validate(*Config) error {
	_, port, listenErr := net.SplitHostPort(e.Listen)
	u, urlErr := url.Parse(e.AdvertiseURL)
	return errors.Join(
		check(!e.On() || listenErr == nil && port != "", "etcd.listen is %q: write it as host:port, or :port for all addresses", e.Listen),
		check(e.AdvertiseURL == "" || urlErr == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "",
			"etcd.advertise-url is %q: write it as http://host:port or https://host:port", e.AdvertiseURL),
		check(e.History == 0 || e.History >= time.Second, "etcd.history is %s: use 1s or more, or 0", e.History),
		check(e.ProgressInterval >= 100*time.Millisecond, "etcd.progress-interval is %s: use 100ms or more", e.ProgressInterval),
		check(e.RequestBytesMax >= 1<<10 && e.RequestBytesMax <= 64<<20, "etcd.max-request-size is %s: use 1KiB to 64MiB", FormatSize(e.RequestBytesMax)),
		check(e.TxnOpsMax > 0, "etcd.max-txn-ops is %d: use 1 or more", e.TxnOpsMax),
		check(e.ClientsMax > 0, "etcd.max-clients is %d: use 1 or more", e.ClientsMax),
	)
}
