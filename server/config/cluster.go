package config

import (
	"errors"
	"math"
	"net"
	"strings"
	"time"
)

// Cluster says with whom a node keeps its data in common. Without Join it is alone.
type Cluster struct {
	Join       string // host or host:port of the nodes that make up the cluster at first, with commas
	Listen     string
	Name       string
	Address    string // as others dial it
	SecretFile string
	CertFile   string
	KeyFile    string
	CAFile     string
	StaleReads time.Duration
	CopyRate   uint64
	// ClockOffsetMax is how long commit_wait waits.
	ClockOffsetMax time.Duration

	Spare        bool
	Zone         string
	Shard        int // 0: any
	Grow         string
	DetourAfter  time.Duration
	ReplaceAfter time.Duration

	Region Region // a section of its own, which a single node may have too
}

// The values of cluster.grow.
const (
	GrowManual = "manual"
	GrowAuto   = "auto"
)

// replaceAfterMin keeps an election or a short stall from replacing a node.
const replaceAfterMin = 5 * time.Second

// zoneBytesMax keeps what a node tells of itself within the bounds of the gossip.
const zoneBytesMax = 63

func (c *Cluster) settings() []Setting {
	return []Setting{
		{Name: "cluster.join", Default: "", Help: "The nodes of the cluster, including this one: a,b,c or a:7481,b:7481,c:7481. Use the same list on all nodes. Empty: a single node.",
			value: textValue{&c.Join}},
		{Name: "cluster.listen", Default: ":7481", Help: "Address for the other nodes, TCP and UDP. Without a secret or certificates only a loopback address works.",
			value: textValue{&c.Listen}},
		{Name: "cluster.name", Default: "", Help: "Unique name of this node; default: the host name.",
			value: textValue{&c.Name}},
		{Name: "cluster.address", Default: "", Help: "Address at which the other nodes reach this one; default: this node's entry in cluster.join, or else the address of the interface that reaches the others.",
			value: textValue{&c.Address}},
		{Name: "cluster.secret-file", Default: "", Help: "File with a secret of at least 16 bytes, the same on all nodes. The nodes use it to authenticate each other, and derive their TLS certificates from it.",
			value: textValue{&c.SecretFile}},
		{Name: "cluster.cert-file", Default: "", Help: "Certificate of this node for connections between nodes, in place of a secret; with cluster.key-file and cluster.ca-file.",
			value: textValue{&c.CertFile}},
		{Name: "cluster.key-file", Default: "", Help: "Private key of cluster.cert-file.", value: textValue{&c.KeyFile}},
		{Name: "cluster.ca-file", Default: "", Help: "Certificate of the CA that signs the certificates of all nodes, and of nobody else.", value: textValue{&c.CAFile}},
		{Name: "cluster.stale-reads", Default: "0s", Help: "How stale reads may be while no majority of the nodes can be reached. Such responses are marked. 0: such queries get 503. The parameter stale overrides it for one request.",
			value: durationValue{&c.StaleReads}},
		{Name: "cluster.copy-rate", Default: "50MiB", Help: "Total bytes per second that this node sends to nodes that copy its data; 0: no limit.",
			value: sizeValue{&c.CopyRate}},
		{Name: "cluster.clock-offset-max", Default: "50ms", value: durationValue{&c.ClockOffsetMax},
			Help: "How far the clocks of two nodes may differ, and how long a transaction with commit_wait waits. The same on all nodes."},
		{Name: "cluster.spare", Default: "false", value: boolValue{&c.Spare},
			Help: "With an empty data directory, wait until varve cluster grow makes this node part of a new shard, or it replaces a node. " +
				"A spare serves no client."},
		{Name: "cluster.zone", Default: "", value: textValue{&c.Zone},
			Help: "Zone of this node. A new shard spreads over zones. Replacements and reads prefer the same zone."},
		{Name: "cluster.shard", Default: "0", value: countValue{&c.Shard},
			Help: "The only shard that this node may join with an empty data directory. It is a spare until that shard runs, " +
				"and then joins it unless cluster.spare is set. 0: any shard."},
		{Name: "cluster.grow", Default: GrowManual, value: choiceValue{&c.Grow, []string{GrowManual, GrowAuto}},
			Help: "With auto, the cluster forms a new shard as soon as three spares for it are there."},
		{Name: "cluster.detour-after", Default: "30s", value: durationValue{&c.DetourAfter},
			Help: "How long a shard may fail to accept samples before the other shards receive them in its place; 0: never."},
		{Name: "cluster.replace-after", Default: "30m", value: durationValue{&c.ReplaceAfter},
			Help: "How long a node may be down before a spare replaces it; 0: never."},
	}
}

// On reports whether the node is one of several.
func (c *Cluster) On() bool { return strings.Trim(c.Join, ", ") != "" }

func (c *Cluster) validate(all *Config) error {
	if c.ClockOffsetMax < time.Millisecond || c.ClockOffsetMax > time.Second {
		return check(false, "cluster.clock-offset-max is %s: use 1ms to 1s", c.ClockOffsetMax)
	}
	if !c.On() {
		return check(!c.Spare && c.Shard == 0, "cluster.spare and cluster.shard need cluster.join: name the nodes of the first shard there")
	}
	_, port, err := net.SplitHostPort(c.Listen)
	errs := []error{
		check(err == nil && port != "", "cluster.listen is %q: write it as host:port, or :port for all addresses", c.Listen),
		check((c.CertFile == "") == (c.KeyFile == "") && (c.CertFile == "") == (c.CAFile == ""), "cluster.cert-file, cluster.key-file and cluster.ca-file belong together"),
		check(c.SecretFile == "" || c.CertFile == "", "cluster.secret-file and cluster.cert-file exclude each other"),
		check(all.Storage.Sync.Interval == 0, "storage.sync is %s: nodes of a cluster confirm only what is on disk, use fsync", syncValue{&all.Storage.Sync}),
		check(c.StaleReads >= 0, "cluster.stale-reads is %s: use 0s or more", c.StaleReads),
		check(c.Shard >= 0 && c.Shard <= math.MaxUint16, "cluster.shard is %d: use 0 to %d", c.Shard, math.MaxUint16),
		check(len(c.Zone) <= zoneBytesMax, "cluster.zone has %d bytes: use at most %d", len(c.Zone), zoneBytesMax),
		check(c.DetourAfter >= 0, "cluster.detour-after is %s: use 0s or more", c.DetourAfter),
		check(c.ReplaceAfter == 0 || c.ReplaceAfter >= replaceAfterMin, "cluster.replace-after is %s: use 0s, or %s or more",
			c.ReplaceAfter, replaceAfterMin),
	}
	seen := map[string]bool{}
	for _, node := range c.Nodes() {
		errs = append(errs, check(!seen[node], "cluster.join names %s twice", node))
		seen[node] = true
	}
	return errors.Join(errs...)
}

// Nodes returns the addresses of Join, with ports.
func (c *Cluster) Nodes() []string {
	_, port, _ := net.SplitHostPort(c.Listen)
	var nodes []string
	for node := range strings.SplitSeq(c.Join, ",") {
		if node = strings.TrimSpace(node); node == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(node); err != nil {
			node = net.JoinHostPort(strings.Trim(node, "[]"), port)
		}
		nodes = append(nodes, node)
	}
	return nodes
}
