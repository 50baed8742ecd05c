package mongo

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"strconv"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/keys/document/value"
)

// The server speaks the commands of MongoDB 7.0.
const (
	versionMajor   = 7
	featureVersion = "7.0"
	version        = featureVersion + ".0"
	wireVersion    = 21
	sessionMinutes = 30
)

func (r *request) acknowledge(context.Context) error { return nil }

// hello describes the node at once; monitor.go has the form that waits. It offers no compression.
func (r *request) hello(ctx context.Context) error {
	o, leads := &r.server.options, true
	var counter int64
	if r.server.clustered() { // On a node that is cut off the handshake fails, so that drivers choose another.
		err := r.untilLeader(ctx, func(lead.View) (again bool, err error) {
			var v lead.View
			v, counter = r.server.topology.current() // the role and its number have to match
			leads = v.Here
			return v.Err != nil, noLeader(v.Err)
		})
		if err != nil {
			return err
		}
	}
	r.knownCounter = counter
	r.reply("topologyVersion", r.server.topology.version(counter))
	if o.ReplicaSet != "" {
		r.reply(r.membership(leads)...)
	}
	role := "ismaster"
	if r.where == "hello" {
		role = "isWritablePrimary"
	}
	router := r.server.clustered() && o.ReplicaSet == ""
	r.reply(role, leads || router, "helloOk", when(r.flag("helloOk"), true), "msg", when(router, "isdbgrid"),
		"maxBsonObjectSize", value.DocumentBytesMax, "maxMessageSizeBytes", messageBytesMax, "maxWriteBatchSize", statementsMax,
		"localTime", r.server.options.Now(), "logicalSessionTimeoutMinutes", sessionMinutes, "connectionId", r.connection.id,
		"minWireVersion", 0, "maxWireVersion", wireVersion, "readOnly", false,
		"saslSupportedMechs", when(r.has("saslSupportedMechs"), r.connection.mechanisms()))
	// After a failure the driver begins again with saslStart, and gets the error there.
	if login := r.nested("speculativeAuthenticate"); login.has("saslStart") {
		if fields, err := r.connection.beginLogin(&login); err == nil {
			r.reply("speculativeAuthenticate", object(fields...))
		}
	}
	return r.err
}

// membership returns the fields that describe the node within a named set.
func (r *request) membership(leads bool) []any {
	hosts := r.server.options.ReplicaSetHosts
	if len(hosts) == 0 {
		hosts = []string{r.connection.conn.LocalAddr().String()}
	}
	return []any{"setName", r.server.options.ReplicaSet, "hosts", hosts, "secondary", !leads}
}

func (r *request) buildInfo(context.Context) error {
	r.reply("version", version, "versionArray", array(versionMajor, 0, 0, 0), "gitVersion", "", "modules", []string{},
		"bits", strconv.IntSize, "debug", false, "maxBsonObjectSize", value.DocumentBytesMax,
		"varve", when(r.user.Rights != 0, object("version", r.server.options.Version)))
	return nil
}

func (r *request) whatsMyURI(context.Context) error {
	r.reply("you", r.connection.client)
	return nil
}

func (s *Server) sortedCommands() (list []*command) {
	for name, c := range s.commands {
		if name == c.name {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b *command) int { return cmp.Compare(a.name, b.name) })
	return list
}

func (r *request) listCommands(context.Context) error {
	var fields []any
	for _, c := range r.server.sortedCommands() {
		fields = append(fields, c.name, object("help", "", "requiresAuth", c.traits&guest == 0, "adminOnly", c.traits&adminOnly != 0))
	}
	r.reply("commands", object(fields...))
	return nil
}

func (r *request) getParameter(context.Context) error {
	parameters := object("featureCompatibilityVersion", object("version", featureVersion),
		"authenticationMechanisms", r.connection.mechanisms(), "cursorTimeoutMillis", r.server.options.CursorTimeout.Milliseconds())
	selector, found := r.get(r.where), false
	all := value.Text(selector) == "*" || selector.Type == value.TypeDocument && value.Truthy(value.Get(selector.Data, "allParameters"))
	for name, v := range value.Fields(parameters) {
		if all || r.has(name) {
			r.reply(name, v)
			found = true
		}
	}
	if !found {
		return errorf(value.InvalidOptions, "no option found to get")
	}
	return nil
}

// getLog has only the warnings that shells show at their start. The log goes to the standard error.
func (r *request) getLog(context.Context) error {
	switch name := r.text(r.where); name {
	case "*":
		r.reply("names", []string{"startupWarnings"})
	case "startupWarnings":
		r.reply("totalLinesWritten", 0, "log", []string{})
	default:
		r.fail(unsupported("the log " + strconv.Quote(name)))
	}
	return r.err
}

func (r *request) hostInfo(context.Context) error {
	r.reply("system", object("currentTime", r.server.options.Now(), "hostname", r.server.options.Host,
		"cpuAddrSize", strconv.IntSize, "numCores", runtime.NumCPU(), "cpuArch", runtime.GOARCH),
		"os", object("type", runtime.GOOS), "extra", object())
	return nil
}
