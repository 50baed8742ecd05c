package config

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/varve-db/varve/forward"
)

// KeyMemorySetting is shared, but a node cannot obey it: it sets memory aside before it opens
// its store.
const KeyMemorySetting = "redis.max-memory"

// sharedNames are the settings that decide where keys lie or whether they are kept. A cluster
// has one value of each.
var sharedNames = []string{
	"documents.database", "documents.keep-changes", "documents.max-changes-bytes", "etcd.history", "kv.s3.keep-deleted",
	"redis.databases", "redis.durability", "redis.eviction", KeyMemorySetting, "redis.policies", "topics.database",
}

// localNames may differ between nodes: they name a node or its files, fit its machine, or are
// turned on at one node for a while.
var localNames = []string{
	FileSetting, "storage.path", "storage.memory", "storage.memory-limit", "storage.disk-reserve", "http.listen", ReadOnlySetting,
	"web.config.file", "web.external-url", "web.cors-origin", "web.enable-admin-api", "web.enable-pprof", "web.enable-lifecycle",
	"alertmanager.config.file", "etcd.advertise-url", "redis.cluster-advertise", "redis.socket-access", "log.level", "log.format",
	"cluster.join", "cluster.listen", "cluster.name", "cluster.address", "cluster.copy-rate",
	autoReloadSetting, autoReloadIntervalSetting, "forward.max-queue-bytes", "cluster.spare", "cluster.zone", "cluster.shard",
	"cluster.secret-file", "cluster.cert-file", "cluster.key-file", "cluster.ca-file",
	"archive.cache-bytes", "storage.log-compression", kubeconfigSetting,
	"region.listen", "region.secret-file", "region.cert-file", "region.key-file", "region.ca-file",
}

// Shared has values of the shared settings as text, by name. One that is missing is each
// node's own.
type Shared map[string]string

// Shared returns what the node's own settings say.
func (c Config) Shared() Shared {
	values, shared := c.Values(), Shared{}
	for _, name := range sharedNames {
		shared[name] = strings.Join(strings.Fields(values[name]), " ")
	}
	return shared
}

// Share returns c with the values of s in place of its own. It fails if they do not fit together.
func (c Config) Share(s Shared) (Config, error) {
	for _, setting := range c.settings() {
		if said, ok := s[setting.Name]; ok {
			if err := setting.value.Set(said); err != nil {
				return c, fmt.Errorf("%s: %w", setting.Name, err)
			}
		}
	}
	if err := c.Redis.validate(&c); err != nil {
		return c, err
	}
	return c, c.Topics.validate(&c)
}

// DigestPrefix begins a compared value that is a digest. It may be one of secrets, so it goes to
// other nodes only.
const DigestPrefix = "digest:"

// plainBytesMax is the length above which a compared value is replaced by its digest.
const plainBytesMax = 200

// Compared returns what should be equal on all nodes of a cluster, by name. It reads the rule
// files. It leaves out Common, which the nodes obey anyway.
func (c Config) Compared() map[string]string {
	values, common := c.Values(), c.Common().Values()
	maps.Copy(values, c.Shared())
	for name, value := range values {
		_, obeyed := common[name]
		switch {
		case obeyed, slices.Contains(localNames, name):
			delete(values, name)
		case strings.HasSuffix(name, "listen") && value != "":
			values[name] = "on"
		default:
			values[name] = Brief(value)
		}
	}
	values["rule files"] = Digest(ruleFiles(c.Scrape.Jobs.RuleFiles()))
	values["scrape configuration"] = Digest(c.Scrape.Jobs.Content())
	values["relabeling"] = Digest(c.Scrape.Relabel.YAML())
	if sent := c.Scrape.Forward.sent(); len(sent) > 0 {
		values[forward.Key] = Digest(forward.YAML(sent) + strings.Join(c.Scrape.Forward.file.tenants, ","))
	}
	values["limits"] = Digest(limitsYAML(c.Tenants.Limits))
	values["Alertmanager configuration"] = ""
	if loaded := c.Alertmanager.Loaded; loaded != nil {
		values["Alertmanager configuration"] = Digest(loaded.Digest())
	}
	return values
}

// Brief returns a value as nodes compare it.
func Brief(value string) string {
	if len(value) > plainBytesMax {
		return Digest(value)
	}
	return value
}

// Digest returns the digest of a content; that of none is empty.
func Digest(content string) string {
	if content == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(content))
	return DigestPrefix + hex.EncodeToString(sum[:8])
}

// RuleFileNames returns a digest of the rule files' names without their folders. Shards divide the
// groups by these names.
func (c Config) RuleFileNames() string {
	var names []string
	for _, pattern := range c.Scrape.Jobs.RuleFiles() {
		paths, _ := filepath.Glob(pattern) // the ruler reports a wrong pattern
		for _, path := range paths {
			names = append(names, filepath.Base(path))
		}
	}
	slices.Sort(names)
	return Digest(strings.Join(slices.Compact(names), "/"))
}

// ruleFiles describes the contents of the files, whatever their paths are. A file that cannot be
// read counts as missing, as it does for the ruler.
func ruleFiles(patterns []string) string {
	var digests []string
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(pattern) // the ruler reports a wrong pattern
		for _, path := range paths {
			if content, err := os.ReadFile(path); err == nil {
				digests = append(digests, Digest(string(content)))
			}
		}
	}
	slices.Sort(digests)
	return strings.Join(slices.Compact(digests), "")
}
