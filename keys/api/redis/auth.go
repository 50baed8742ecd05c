package redis

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net"
	"slices"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/api/redis/script"
)

const defaultUser = "default"

// ErrWrongPassword is what Redis says to credentials that it does not know.
var ErrWrongPassword = errors.New("invalid username-password pair or user is disabled")

type credentials struct{ user, password string }

type login struct {
	credentials // kept for Reauthenticate; empty where no AUTH is needed
	remote      net.Addr
	granted     traits
	valid       bool
}

// Reauthenticate checks all connections again after the users have changed. It
// closes those that lost a right, and so ends their subscriptions too.
func (s *Server) Reauthenticate() {
	s.lockSoon()
	s.clients.reloads++
	remotes := map[credentials]net.Addr{}
	for _, c := range s.clients.byID {
		remotes[c.login.credentials] = c.login.remote
	}
	s.unlock()
	for who, remote := range remotes {
		rights, err := s.options.Authenticate(who.user, who.password, remote)
		s.lockSoon()
		for _, c := range s.clients.byID {
			switch {
			case !c.login.valid || c.login.credentials != who:
			case err != nil || c.login.granted&^traits(rights) != 0:
				c.disconnect()
			default:
				c.login.granted = traits(rights)
			}
		}
		s.unlock()
	}
}

// logIn checks credentials without the lock, and again if the users changed meanwhile.
func (c *session) logIn(who credentials) (err error) {
	var rights api.Rights
	for s, seen := c.server, -1; seen != s.clients.reloads; {
		seen = s.clients.reloads
		c.unlocked(func() { rights, err = s.options.Authenticate(who.user, who.password, c.login.remote) })
	}
	if err != nil {
		return err
	}
	if c.login.granted&^traits(rights) != 0 {
		c.release()
	}
	c.login.credentials, c.login.granted, c.login.valid, c.link.parser.Guest = who, traits(rights), true, false
	return nil
}

func (c *session) logOut() {
	c.login, c.link.parser.Guest = login{remote: c.login.remote}, true
	_ = c.logIn(credentials{}) // It fails where clients need a password.
}

func (c *session) needsNoPassword() bool {
	return c.login.valid && c.login.credentials == credentials{}
}

func (c *session) user() string { return cmp.Or(c.login.user, defaultUser) }

func (c *session) permits(cmd *command, args [][]byte) bool {
	if cmd.traits&needsAll&^c.login.granted != 0 {
		return false
	} else if c.login.granted&needsRead != 0 {
		return true
	}
	// Two blind writes have options that return the stored value, or compare it.
	switch cmd.Name {
	case "set":
		return !slices.ContainsFunc(args[3:], func(arg []byte) bool { return is(arg, "get") || len(arg) > 2 && is(arg[:2], "if") })
	case "zadd":
		return !slices.ContainsFunc(args[2:len(args)-1], func(arg []byte) bool { return is(arg, "incr") })
	}
	return true
}

func noPermission(cmd *command) string {
	return "NOPERM this user has no permissions to run the '" + cmd.Name + "' command"
}

// authenticate returns the error for the client, or "".
func (c *session) authenticate(user, password string) string {
	if c.nested {
		return notInTransaction
	}
	var err error
	if !c.needsNoPassword() {
		err = c.logIn(credentials{user, password})
	} else if user != defaultUser {
		err = ErrWrongPassword
	}
	if err != nil {
		c.server.counters.authFailures++
		c.logDenial("auth", "AUTH", user)
		return "WRONGPASS " + err.Error() + "."
	}
	return ""
}

func (c *session) auth(args [][]byte) {
	switch {
	case len(args) > 3:
		c.reply.Error(syntaxError)
	case len(args) == 3:
		c.okUnless(c.authenticate(string(args[1]), string(args[2])))
	case c.needsNoPassword():
		c.reply.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	default:
		c.okUnless(c.authenticate(defaultUser, string(args[1])))
	}
}

func (c *session) hello(args [][]byte) {
	version := int64(2 + oneIf(c.out.RESP3))
	if len(args) > 1 {
		var ok bool
		if version, ok = c.integer(args[1], "ERR Protocol version is not an integer or out of range"); !ok {
			return
		}
	}
	if version != 2 && version != 3 {
		c.reply.Error("NOPROTO unsupported protocol version")
	} else if problem := c.helloOptions(args[min(2, len(args)):]); problem != "" {
		c.reply.Error(problem)
	} else {
		c.out.RESP3 = version == 3
		c.send(pairs{
			"server", "redis", "version", script.RedisVersion, "proto", version, "id", c.about.id,
			"mode", c.mode(), "role", []string{"master", "replica"}[oneIf(c.atReplica())], "modules", array{},
		})
	}
}

func (c *session) helloOptions(options [][]byte) (problem string) {
	name := c.about.name
	for len(options) > 0 && problem == "" {
		switch {
		case is(options[0], "auth") && len(options) >= 3:
			problem, options = c.authenticate(string(options[1]), string(options[2])), options[3:]
		case is(options[0], "setname") && len(options) >= 2:
			problem, options = setLabel(&name, options[1], "Client names"), options[2:]
		default:
			problem = "ERR Syntax error in HELLO option '" + string(options[0]) + "'"
		}
	}
	if problem == "" && !c.login.valid {
		return "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> " +
			"option can be used to authenticate the client and select the RESP protocol version at the same time"
	} else if problem == "" {
		c.about.name = name
	}
	return problem
}

func (c *session) aclWhoAmI([][]byte) { c.send(c.user()) }
func (c *session) aclUsers([][]byte)  { c.send(array{c.user()}) }
func (c *session) aclList([][]byte)   { c.send(array{"user " + c.user() + " on ~* &* " + c.aclRules()}) }

func (c *session) aclGetUser(args [][]byte) {
	if string(args[2]) != c.user() {
		c.reply.Null()
		return
	}
	c.send(pairs{"flags", stringSet{"on"}, "passwords", array{}, "commands", c.aclRules(), "keys", "~*", "channels", "&*", "selectors", array{}})
}

func (c *session) aclRules() string {
	rules := "+@all"
	for i, scope := range []string{"read", "write", "admin"} {
		if c.login.granted&(needsRead<<i) == 0 {
			rules += " -@" + scope
		}
	}
	return rules
}

func (c *session) aclCategories(args [][]byte) {
	var names []string
	for _, cmd := range c.server.commands.sorted {
		for _, category := range cmd.Categories {
			if len(args) == 2 {
				names = append(names, category[1:])
			} else if is(args[2], category[1:]) {
				names = append(names, cmd.Name)
			}
		}
	}
	switch slices.Sort(names); {
	case len(args) > 3:
		c.failSubcommand(args)
	case names == nil:
		c.failf("ERR Unknown category '%.128s'", args[2])
	default:
		c.send(slices.Compact(names))
	}
}

func (c *session) aclGeneratePassword(args [][]byte) {
	bits, ok := int64(256), true
	if len(args) == 3 {
		bits, ok = c.integer(args[2], notInteger)
	}
	switch {
	case !ok:
	case len(args) > 3:
		c.failSubcommand(args)
	case bits <= 0 || bits > 4096:
		c.reply.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
	default:
		password := make([]byte, (bits+7)/8)
		_, _ = rand.Read(password) // it never fails
		c.send(hex.EncodeToString(password)[:(bits+3)/4])
	}
}
