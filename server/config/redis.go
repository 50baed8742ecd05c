package config

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/varve-db/varve/keys/persist"
)

// Redis configures the keyspaces that Redis clients use. Without Listen only HTTP reaches them.
type Redis struct {
	Listen        string
	SocketAccess  string
	ClusterListen string
	Advertise     string // redis.cluster-advertise
	ProtectedMode bool
	Databases     int
	Durability    string
	MaxMemory     AutoSize
	Eviction      string
	Overrides     string // redis.policies
	ClientsMax    int
	SlowerThan    time.Duration
	ScriptTime    time.Duration
}

func (r *Redis) settings() []Setting {
	return []Setting{
		{Name: "redis.listen", Default: "", Help: "Address for Redis clients, such as 127.0.0.1:6379, or the path of a Unix socket. Users and TLS come from the web configuration. Empty: off.",
			value: textValue{&r.Listen}},
		{Name: "redis.socket-access", Default: "group", value: choiceValue{&r.SocketAccess, []string{"owner", "group", "all"}},
			Help: "Who may connect to the Unix socket: its permissions are 600, 660 or 666."},
		{Name: "redis.cluster-listen", Default: "", value: textValue{&r.ClusterListen},
			Help: "Address for Redis Cluster clients, which get one further database that is split over the shards. Empty: off."},
		{Name: "redis.cluster-advertise", Default: "", value: textValue{&r.Advertise},
			Help: "host:port at which Redis Cluster clients are told to reach this node. " +
				"Empty: redis.cluster-listen, with the host of cluster.address if it listens on all addresses."},
		{Name: "redis.protected-mode", Default: "true", Help: "Refuse Redis clients from other machines while the web configuration requires no credentials.",
			value: boolValue{&r.ProtectedMode}},
		{Name: "redis.databases", Default: "16", Help: "Number of databases that SELECT can choose from.",
			value: countValue{&r.Databases}},
		{Name: "redis.durability", Default: "everysec", Live: true, Help: "When the log is synced: within a second, or before each reply. With none, keys live in memory only; a change to or from none needs a restart.",
			value: choiceValue{&r.Durability, []string{"everysec", "always", "none"}}},
		{Name: "redis.max-memory", Default: "auto", Help: "Memory for all databases, topics and keyspaces with engine memory, at most half of storage.memory; auto is a quarter.",
			value: autoSizeValue{&r.MaxMemory}},
		{Name: "redis.eviction", Default: "noeviction", Live: true, Help: "Eviction policy of a full database: noeviction, allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random or volatile-ttl.",
			value: textValue{&r.Eviction}},
		{Name: "redis.policies", Default: "", Live: true, Help: "Exceptions for single databases, such as 1:durability=always 2:durability=none,max-memory=256MiB,eviction=allkeys-lru 3:overflow=disk (separate databases by spaces or semicolons).",
			value: textValue{&r.Overrides}},
		{Name: "redis.max-clients", Default: "10000", Help: "Maximum number of connected Redis clients.",
			value: countValue{&r.ClientsMax}},
		{Name: "redis.slower-than", Default: "10ms", Help: "Commands that take longer enter the slow log.",
			value: durationValue{&r.SlowerThan}},
		{Name: "redis.script-time", Default: "5s", Help: "How long a script may run before other clients get BUSY.",
			value: durationValue{&r.ScriptTime}},
	}
}

// On reports whether the node serves Redis clients, of either listener.
func (r Redis) On() bool { return r.Listen != "" || r.ClusterListen != "" }

// SocketMode returns the permissions of the Unix socket at address, or 0 if that is no path.
func (r Redis) SocketMode(address string) fs.FileMode {
	if !strings.Contains(address, "/") || strings.Contains(address, "://") {
		return 0
	}
	return 0o600 | map[string]fs.FileMode{"group": 0o060, "all": 0o066}[r.SocketAccess]
}

func (r *Redis) validate(*Config) error {
	if r.Databases < 1 || r.Databases > persist.DatabasesMax {
		return fmt.Errorf("redis.databases is %d: use 1 to %d", r.Databases, persist.DatabasesMax)
	}
	_, port, err := net.SplitHostPort(r.Listen)
	_, clusterPort, clusterErr := net.SplitHostPort(r.ClusterListen)
	host, number := SplitAdvertised(r.Advertise)
	_, policiesErr := r.Policies()
	return errors.Join(
		check(r.Listen == "" || err == nil && port != "" || r.SocketMode(r.Listen) != 0,
			"redis.listen is %q: write it as host:port, or :port for all addresses, or as a path with a slash", r.Listen),
		check(r.ClusterListen == "" || clusterErr == nil && clusterPort != "" && r.SocketMode(r.ClusterListen) == 0,
			"redis.cluster-listen is %q: write it as host:port, or :port for all addresses", r.ClusterListen),
		check(r.Advertise == "" || host != "" && number > 0, "redis.cluster-advertise is %q: write it as host:port", r.Advertise),
		check(r.MaxMemory.Auto || r.MaxMemory.Bytes >= 1<<20, "redis.max-memory is %s: use 1MiB or more, or auto", FormatSize(r.MaxMemory.Bytes)),
		check(r.ClientsMax > 0, "redis.max-clients is %d: use 1 or more", r.ClientsMax),
		check(r.SlowerThan > 0, "redis.slower-than is %s: use 1ms or more", r.SlowerThan),
		check(r.ScriptTime > 0, "redis.script-time is %s: use 1ms or more", r.ScriptTime),
		policiesErr,
	)
}

// SplitAdvertised returns the host and the port of an address for Redis Cluster clients, or nothing.
func SplitAdvertised(address string) (host string, port int) {
	const hostBytesMax = 253
	host, digits, _ := net.SplitHostPort(address) // an error leaves no digits
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || len(host) > hostBytesMax || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", 0
	}
	return host, int(number)
}

// Memory returns the part of a node's memory that keys may take. Without a listener the node
// may never need it, so a setting that is too large is cut instead of refused.
func (r Redis) Memory(node uint64) (uint64, error) {
	switch {
	case r.MaxMemory.Auto:
		return node / 4, nil
	case !r.On():
		return min(r.MaxMemory.Bytes, node/2), nil
	case r.MaxMemory.Bytes > node/2:
		return 0, fmt.Errorf("redis.max-memory is %s: use at most %dMiB, half of this node's memory (storage.memory)", FormatSize(r.MaxMemory.Bytes), node/2>>20)
	}
	return r.MaxMemory.Bytes, nil
}

// Policies returns the policy of each database.
func (r Redis) Policies() ([]persist.Policy, error) {
	r.ClusterListen = ""
	return r.AllPolicies()
}

// AllPolicies returns Policies, and with its listener last the policy of the Redis Cluster database.
func (r Redis) AllPolicies() ([]persist.Policy, error) {
	durability, err := persist.ParseDurability(r.Durability)
	if err != nil {
		return nil, fmt.Errorf("redis.durability: %w", err)
	}
	common := persist.Policy{Durability: durability, Eviction: r.Eviction}
	if err := common.Validate(); err != nil {
		return nil, fmt.Errorf("redis.eviction: %w", err)
	}
	policies := make([]persist.Policy, r.Databases+1)
	for n := range policies {
		policies[n] = common
	}
	if err = override(policies, r.Overrides); err == nil {
		err = persist.ValidatePolicies(policies, int64(r.MaxMemory.Bytes))
	}
	if err == nil && policies[r.Databases].Overflow {
		err = errors.New("the database cluster cannot have overflow=disk: its slots move from memory")
	}
	if err != nil {
		return nil, fmt.Errorf("redis.policies: %w", err)
	}
	if r.ClusterListen == "" {
		return policies[:r.Databases], nil
	}
	return policies, nil
}

// override applies a text of redis.policies. A field belongs to the last database named before it.
func override(policies []persist.Policy, text string) error {
	var policy *persist.Policy
	for _, field := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }) {
		if number, rest, ok := strings.Cut(field, ":"); ok {
			n, err := strconv.Atoi(number)
			if number == "cluster" {
				n = len(policies) - 1
			} else if err != nil || n < 0 || n >= len(policies)-1 {
				return fmt.Errorf("%q is not a database from 0 to %d", number, len(policies)-2)
			}
			if policy, field = &policies[n], rest; field == "" {
				continue
			}
		}
		if policy == nil {
			return fmt.Errorf("%q names no database: write it as 1:durability=always", field)
		}
		if err := setPolicyField(policy, field); err != nil {
			return err
		}
	}
	return nil
}

func setPolicyField(p *persist.Policy, field string) (err error) {
	switch name, value, _ := strings.Cut(field, "="); {
	case name == "durability":
		p.Durability, err = persist.ParseDurability(value)
	case name == "eviction" && value != "":
		p.Eviction = value
	case name == "overflow" && (value == "disk" || value == "off"):
		p.Overflow = value == "disk"
	case name == "overflow":
		err = fmt.Errorf("%q is neither overflow=disk nor overflow=off; eviction says what happens without it", field)
	case name == "max-memory":
		var bytes uint64
		bytes, err = parseSize(value)
		p.MaxMemory = int64(bytes)
	default:
		err = fmt.Errorf("%q gives no value to durability, max-memory, eviction or overflow", field)
	}
	return err
}
