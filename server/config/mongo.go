package config

import (
	"errors"
	"net"
	"slices"
	"strings"
	"time"
)

// Mongo has the settings for MongoDB's clients. Without Listen they are not served.
type Mongo struct {
	Listen        string
	ProtectedMode bool
	ClientsMax    int
	CursorsMax    int
	CursorTimeout time.Duration

	ReplicaSet, ReplicaSetHosts string
}

func (m *Mongo) settings() []Setting {
	return []Setting{
		{Name: "mongo.listen", Default: "", Help: "Address for MongoDB clients, such as 127.0.0.1:27017. Users and TLS come from the web configuration. Empty: off.",
			value: textValue{&m.Listen}},
		{Name: "mongo.protected-mode", Default: "true", Help: "Refuse MongoDB clients from other machines while the web configuration requires no credentials.",
			value: boolValue{&m.ProtectedMode}},
		{Name: "mongo.max-clients", Default: "10000", Help: "Maximum number of connections from MongoDB clients.",
			value: countValue{&m.ClientsMax}},
		{Name: "mongo.max-cursors", Default: "10000", Help: "Maximum number of open cursors and change streams of MongoDB clients.",
			value: countValue{&m.CursorsMax}},
		{Name: "mongo.cursor-timeout", Default: "10m", Help: "How long an idle cursor stays open.",
			value: durationValue{&m.CursorTimeout}},
		{Name: "mongo.replica-set", Default: "", Help: "Name for clients whose URL has replicaSet=. Empty: the node reports no replica set.",
			value: textValue{&m.ReplicaSet}},
		{Name: "mongo.replica-set-hosts", Default: "", Help: "The host:port of each node as those clients reach it, with commas. " +
			"Empty: a single node names the address at which it was reached.",
			value: textValue{&m.ReplicaSetHosts}},
	}
}

// Hosts returns the addresses of ReplicaSetHosts.
func (m *Mongo) Hosts() []string {
	return strings.Fields(strings.ReplaceAll(m.ReplicaSetHosts, ",", " "))
}

func (m *Mongo) validate(all *Config) error {
	hosts := m.Hosts()
	incomplete := slices.ContainsFunc(hosts, func(address string) bool {
		host, port, _ := net.SplitHostPort(address)
		return host == "" || port == ""
	})
	_, port, err := net.SplitHostPort(m.Listen)
	return errors.Join(
		check(m.Listen == "" || err == nil && port != "", "mongo.listen is %q: write it as host:port, or :port for all addresses", m.Listen),
		check(m.ClientsMax > 0, "mongo.max-clients is %d: use 1 or more", m.ClientsMax),
		check(m.CursorsMax > 0, "mongo.max-cursors is %d: use 1 or more", m.CursorsMax),
		check(m.CursorTimeout >= time.Second, "mongo.cursor-timeout is %s: use 1s or more", m.CursorTimeout),
		check(!incomplete, "mongo.replica-set-hosts is %q: write each node as host:port", m.ReplicaSetHosts),
		check(len(hosts) == 0 || m.ReplicaSet != "", "mongo.replica-set-hosts is set: name the set in mongo.replica-set"),
		check(len(hosts) > 0 || m.ReplicaSet == "" || !all.Cluster.On(),
			"mongo.replica-set is set in a cluster: list all nodes in mongo.replica-set-hosts, so that clients find the leader"),
	)
}
