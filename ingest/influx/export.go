package influx

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
)

// ErrMixed means that the lines of several databases or retention policies would become the same series.
var ErrMixed = errors.New("databases or retention policies would mix")

// ErrBrokenExport means that the database of the following points is unknown. They are refused until the next Begin.
var ErrBrokenExport = errors.New("the export is broken")

var errAfterBreak = fmt.Errorf("%w above this line", ErrBrokenExport)

// DefaultPolicy is the retention policy that InfluxDB gives a new database.
const DefaultPolicy = "autogen"

// Context says where InfluxDB has kept a line.
type Context struct {
	Database string
	Policy   string // empty for DefaultPolicy
}

// String names a context as a bucket of InfluxDB 2's protocol does.
func (c Context) String() string {
	if c.Policy == "" {
		return c.Database
	}
	return c.Database + "/" + c.Policy
}

// export is what a file of influx_inspect has said beside its points. It lists its contexts in a head, and
// then has the points of each, in any order. So the name of a context does not depend on the others.
type export struct {
	broken  bool // see ErrBrokenExport
	inHead  bool
	created string // the head's first statement that names a policy
	several bool   // The head has another such statement.

	context Context
	renamed bool    // The tags do not have the context yet. A point makes them, so a run of comments copies nothing.
	first   Context // of the first point that has one
	policy  tag     // for lines whose own tag db takes the context's place
	tagged  string  // the database of the first such line
}

// Context returns the context of the last line. It is zero unless comments have named one.
func (d *Decoder) Context() Context { return d.export.context }

// comment reads what follows a #.
func (d *Decoder) comment(text []byte) error {
	e := &d.export
	key, value, _ := bytes.Cut(bytes.TrimSpace(text), []byte(":"))
	value = bytes.TrimSpace(value)
	switch string(key) {
	case "INFLUXDB EXPORT":
		d.options.Precision.unstated = false // An export has nanoseconds.
		return nil
	case "DDL", "DML":
		e.inHead = string(key) == "DDL"
		return nil
	case "CONTEXT-DATABASE":
		e.context.Database = string(value)
	case "CONTEXT-RETENTION-POLICY":
		if e.context.Policy = string(value); e.context.Policy == DefaultPolicy {
			e.context.Policy = ""
		}
	default:
		return nil
	}
	if limit := d.options.Rules.WithDefaults().ValueBytesMax; len(value) > limit {
		e.broken = true
		return fmt.Errorf("%w: %s has %d bytes, and the limit of a label's value is %d", ErrBrokenExport, key, len(value), limit)
	}
	e.renamed = d.options.Database == ""
	return nil
}

// checkSkipped recognizes what influx_inspect writes for a file that a compaction has removed. The text has no line feed,
// so it swallows the next line, which may name another database.
func (e *export) checkSkipped(line []byte) error {
	if !bytes.HasPrefix(line, []byte("skipped missing file: ")) {
		return nil
	}
	e.broken = true
	return fmt.Errorf("%w: influx_inspect has skipped a file that InfluxDB removed meanwhile, so points are missing: "+
		"stop InfluxDB, and export again", ErrBrokenExport)
}

// statement reports whether a line is a statement of the head.
func (e *export) statement(line []byte) bool {
	if !e.inHead || !bytes.HasPrefix(bytes.ToUpper(clip(line)), []byte("CREATE ")) {
		return false
	}
	if bytes.Contains(line, []byte(" WITH NAME ")) {
		e.created = cmp.Or(e.created, string(line))
		e.several = e.several || e.created != string(line)
	}
	return true
}

// keepApart refuses a line whose series could be those of another context.
func (d *Decoder) keepApart() error {
	e := &d.export
	if e.renamed {
		e.renamed = false
		d.database.value = []byte(e.context.String())
		e.policy = newTag([]byte(policyLabel), []byte(e.context.Policy))
	}
	if e.context == (Context{}) {
		return nil
	}
	e.first = cmp.Or(e.first, e.context)
	if d.options.Database != "" && (e.several || e.context != e.first) {
		return fmt.Errorf("%w: the export has several, and db=%s gives them one name: leave it out, and each gets its own",
			ErrMixed, d.options.Database)
	}
	if d.indexOfTag(databaseLabel) < 0 {
		return nil
	}
	if e.tagged = cmp.Or(e.tagged, e.context.Database); e.tagged != e.context.Database {
		return fmt.Errorf("%w: %q and %q both have a tag db, which replaces their names: export each alone, "+
			"and give each a tenant if they have the same series", ErrMixed, e.tagged, e.context.Database)
	}
	if len(e.policy.value) > 0 {
		d.tags = append(d.tags, e.policy)
	}
	return nil
}
