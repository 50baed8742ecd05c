package cells

import (
	"slices"
	"strings"
)

// A merge knows the values that sites have written, and not the conditions under which they wrote them. So a write
// with a condition needs one site that decides about its key, or a policy that accepts a decision in each site.

// CommandDepends reports whether what a command writes depends on a condition.
func CommandDepends(args [][]byte) bool {
	cmd := lookup(args)
	if cmd == nil {
		return false
	}
	cmd, refusal := cmd.Resolve(args)
	return refusal == "" && (lockOf(cmd.Name, args) != "" || conditionOf(cmd.Name, args) != "")
}

// checkConditions refuses a command whose condition would not hold for one of its keys.
func (r *Request) checkConditions(name string, args [][]byte, key []byte) error {
	if lock := lockOf(name, args); lock != "" {
		return r.CheckCondition(lock, key)
	}
	const lost = "%s would lose its condition when the writes of two %s merge: %s"
	switch what := conditionOf(name, args); {
	case what == "", r.Policy.AllowsConditions(key), r.Policy.Copies == 1:
		return nil
	case r.Policy.Copies > 0:
		return Refuse(ErrUnsupported, lost, what, "nodes", "declare conditions=local, or leave out copies")
	default:
		return Refuse(ErrUnsupported, lost, what, "regions", "declare a home, or conditions=local")
	}
}

// lockOf names a command that clients use as a lock, or returns "".
func lockOf(name string, args [][]byte) string {
	switch {
	case name == "setnx", name == "hsetnx", name == "delifeq", name == "delex" && len(args) > 2:
		return strings.ToUpper(name)
	case name == "set" && compares(args[3:]):
		return "SET with a comparison"
	case name == "set" && hasWord(args[3:], "nx"):
		return "SET NX"
	}
	return ""
}

// conditionOf names a command with its option NX, XX, GT or LT, or returns "".
func conditionOf(name string, args [][]byte) string {
	var options [][]byte
	switch name {
	case "set", "expire", "pexpire", "expireat", "pexpireat":
		options = args[3:]
	case "msetex":
		options = msetexOptions(args)
	case "zadd":
		options = zaddOptions(args)
	}
	i := slices.IndexFunc(options, func(o []byte) bool { return isWord(o, "nx") || isWord(o, "xx") || isWord(o, "gt") || isWord(o, "lt") })
	if i < 0 {
		return ""
	}
	return strings.ToUpper(name + " " + string(options[i]))
}
