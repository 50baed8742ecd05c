package match

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/varve-db/varve/keys/document/expr"
	"github.com/varve-db/varve/keys/document/shape"
	"github.com/varve-db/varve/keys/document/value"
)

// Bounds of what one filter may cost before it has seen a document.
const (
	patternsMax = 1000
	nodesMax    = 100_000
	// tablesBytesMax bounds compiled regular expressions and bit positions.
	tablesBytesMax = 32 << 20
)

type compiler struct {
	scope           expr.Scope
	nested          bool // inside $elemMatch, where $expr has no document
	pulls           bool // the condition of $pull
	patterns, nodes int
	tablesBytes     int
	constantBytes   int
}

// Compile checks and compiles a filter. It copies filter, which may be any bytes; none is {}.
func Compile(filter bson.Raw) (*Filter, error) { return CompileAt(filter, expr.Scope{}, "filter") }

// CompileIn is Compile with a scope, for its collation and for $expr.
func CompileIn(filter bson.Raw, scope expr.Scope) (*Filter, error) {
	return CompileAt(filter, scope, "filter")
}

// CompileAt is CompileIn for a filter that errors name by place.
func CompileAt(filter bson.Raw, scope expr.Scope, place string) (*Filter, error) {
	if len(filter) == 0 {
		filter = new(value.Builder).Raw()
	}
	if err := value.Validate(filter); err != nil {
		return nil, value.At(err, place)
	}
	filter = bytes.Clone(filter)
	c := compiler{scope: scope}
	root, err := c.document(filter, place)
	if err != nil {
		return nil, err
	}
	return &Filter{Root: root, Raw: filter, collation: scope.Collation, interrupted: scope.Interrupted}, nil
}

// CompileItem compiles the condition of $pull, which tests the items of an array.
// cond must be valid and must not change afterwards.
func CompileItem(cond value.Value, scope expr.Scope, place string) (func(item value.Value) (bool, error), error) {
	c := compiler{scope: scope, nested: true, pulls: true}
	f := &Filter{collation: scope.Collation, interrupted: scope.Interrupted}
	var err error
	switch {
	case cond.Type == value.TypeRegex || isOperators(cond) && !isTopLevel(cond):
		f.Root, err = c.field(value.Path{""}, cond, place)
		return func(item value.Value) (bool, error) { return f.Match(value.Field("", item).Data) }, err
	case cond.Type == value.TypeDocument:
		f.Root, err = c.document(cond.Data, place)
		return func(item value.Value) (bool, error) {
			if item.Type != value.TypeDocument {
				return false, nil
			}
			return f.Match(item.Data)
		}, err
	}
	return func(item value.Value) (bool, error) { return scope.Collation.Equal(item, cond), nil }, nil
}

func (c *compiler) document(filter []byte, place string) (*Node, error) {
	and := &Node{Op: And}
	for name, operand := range value.Fields(filter) {
		var n *Node
		var err error
		switch at := value.Member(place, name); {
		case strings.HasPrefix(name, "$") && !value.IsReferenceField(name):
			n, err = c.topLevel(name, operand, at)
		case strings.Count(name, ".") >= 2*value.DepthMax:
			err = value.Errorf(value.Overflow, place, "a path has at most %d components", 2*value.DepthMax)
		default:
			n, err = c.field(value.ParsePath(name), operand, at)
		}
		if err == nil {
			err = c.attach(and, n, place)
		}
		if err != nil {
			return nil, err
		}
	}
	return and, nil
}

// attach counts a condition and adds it to its parent.
func (c *compiler) attach(parent, child *Node, place string) error {
	if c.nodes++; c.nodes > nodesMax {
		return value.Errorf(value.BadValue, place, "a filter has at most %d conditions; use $in for a list of values", nodesMax)
	}
	parent.adopt(child.unwrapped())
	return nil
}

func (c *compiler) topLevel(name string, operand value.Value, place string) (*Node, error) {
	switch name {
	case "$and":
		return c.logical(And, operand, place)
	case "$or":
		return c.logical(Or, operand, place)
	case "$nor":
		return c.logical(Nor, operand, place)
	case "$comment", "$alwaysTrue":
		return &Node{Op: And}, nil
	case "$alwaysFalse":
		return &Node{Op: Or}, nil
	case "$expr":
		if c.nested {
			return nil, value.Errorf(value.BadValue, place, "$expr applies only to the whole document")
		}
		e, err := expr.Compile(operand, c.scope, place)
		n := &Node{Op: Expr, Operand: operand, expression: e, Comparisons: c.comparisons(operand)}
		return &Node{Op: And, Children: append(c.impliedEqualities(operand), n)}, err
	case "$jsonSchema":
		return c.jsonSchema(operand, place)
	case "$where", "$text", "$sampleRate":
		return nil, value.Lacking(name, value.Errorf(value.NotImplemented, place, "%s is not supported", name))
	}
	return nil, value.Errorf(value.BadValue, place, "unknown top level operator: %s", name)
}

func (c *compiler) jsonSchema(operand value.Value, place string) (*Node, error) {
	if c.pulls {
		return nil, value.Errorf(value.QueryFeatureNotAllowed, place, "$pull accepts no $jsonSchema")
	}
	schema, err := shape.Compile(operand, place)
	if err != nil {
		return nil, err
	}
	return &Node{Op: Expr, Operand: operand, schema: schema}, c.chargeTable(schema.Bytes, place)
}

// impliedEqualities returns conditions that hold wherever an $expr does, so
// that an index can serve {$eq: ["$path", constant]}, as in the pipeline of a $lookup.
func (c *compiler) impliedEqualities(e value.Value) (implied []*Node) {
	name, operand := value.First(e.Data)
	if e.Type != value.TypeDocument || operand.Type != value.TypeArray {
		return nil
	}
	args := value.Items(operand)
	for i, arg := range args {
		if name == "$and" {
			implied = append(implied, c.impliedEqualities(arg)...)
		}
		dotted, isPath := strings.CutPrefix(value.Text(arg), "$")
		if name != "$eq" || len(args) != 2 || arg.Type != value.TypeString || !isPath || strings.HasPrefix(dotted, "$") {
			continue
		}
		other := args[1-i]
		if text := value.Text(other); other.Type == value.TypeString && strings.HasPrefix(text, "$") {
			other = c.scope.Variables[strings.TrimPrefix(text, "$$")]
		}
		_, rebound := c.scope.Variables["CURRENT"]
		if !rebound && !value.IsNullish(other) && other.Type != value.TypeDocument && other.Type != value.TypeArray {
			implied = append(implied, &Node{Op: Eq, Path: value.ParsePath(dotted), Operand: other})
		}
	}
	return implied
}

func (c *compiler) logical(op Op, operand value.Value, place string) (*Node, error) {
	if operand.Type != value.TypeArray || value.Len(operand.Data) == 0 {
		return nil, value.Errorf(value.BadValue, place, "%s needs an array with at least one filter", op)
	}
	n := &Node{Op: op}
	for i, item := range value.Items(operand) {
		if item.Type != value.TypeDocument {
			return nil, value.Errorf(value.BadValue, value.Item(place, i), "%s needs filters, not %s", op, value.Brief(item))
		}
		child, err := c.document(item.Data, value.Item(place, i))
		if err == nil {
			err = c.attach(n, child, place)
		}
		if err != nil {
			return nil, err
		}
	}
	if op == Or {
		return c.simplifyOr(n), nil
	}
	return n, nil
}

// simplifyOr replaces an Or by its only child, or by an In if it lists values of one path.
// MongoDB does so too, and only these forms of $or give a position to the operator $.
func (c *compiler) simplifyOr(or *Node) *Node {
	if len(or.Children) == 1 {
		return or.Children[0]
	}
	in := &Node{Op: In, Path: or.Children[0].Path}
	var operands value.Builder
	for _, child := range or.Children {
		isRegex := child.Operand.Type == value.TypeRegex
		switch {
		case !slices.Equal(child.Path, in.Path):
			return or
		case child.Op == Regex:
			in.Patterns = append(in.Patterns, child.Patterns...)
		case child.Op == Eq && !isRegex:
			in.Values = append(in.Values, child.Operand)
		default:
			return or
		}
		operands.Push(child.Operand)
	}
	in.Operand = operands.Array()
	return c.sortValues(in)
}

// isOperators reports whether v is a document of operators rather than a value or a DBRef.
func isOperators(v value.Value) bool {
	if v.Type != value.TypeDocument {
		return false
	}
	name, _ := value.First(v.Data)
	return strings.HasPrefix(name, "$") && !value.IsReferenceField(name)
}

// isTopLevel reports whether a document begins with an operator that has no path.
func isTopLevel(v value.Value) bool {
	name, _ := value.First(v.Data)
	pathless := []string{"$and", "$or", "$nor", "$expr", "$jsonSchema", "$comment", "$where", "$alwaysTrue", "$alwaysFalse"}
	return slices.Contains(pathless, name)
}

func (c *compiler) field(path value.Path, operand value.Value, place string) (*Node, error) {
	switch {
	case isOperators(operand):
		return c.operators(path, operand, place)
	case operand.Type == value.TypeRegex:
		return c.regex(path, operand, value.Missing, place)
	}
	return comparison(Eq, path, operand, place)
}

func (c *compiler) operators(path value.Path, operators value.Value, place string) (*Node, error) {
	and := &Node{Op: And}
	regex, options := value.Get(operators.Data, "$regex"), value.Get(operators.Data, "$options")
	for name, operand := range value.Fields(operators.Data) {
		var n *Node
		var err error
		switch at := value.Member(place, name); {
		case name == "$options" && regex.Type == value.TypeMissing:
			err = value.Errorf(value.BadValue, at, "$options needs a $regex")
		case name == "$options":
			continue
		case name == "$regex":
			n, err = c.regex(path, operand, options, at)
		default:
			n, err = c.operator(name, path, operand, at)
		}
		if err == nil {
			err = c.attach(and, n, place)
		}
		if err != nil {
			return nil, err
		}
	}
	return and, nil
}

func (c *compiler) operator(name string, path value.Path, operand value.Value, place string) (*Node, error) {
	switch name {
	case "$ne":
		if operand.Type == value.TypeRegex {
			return nil, value.Errorf(value.BadValue, place, "$ne accepts no regular expression; use $not")
		}
		n, err := comparison(Eq, path, operand, place)
		return &Node{Op: Not, Children: []*Node{n}}, err
	case "$in":
		return c.in(path, operand, place)
	case "$nin":
		n, err := c.in(path, operand, place)
		return &Node{Op: Not, Children: []*Node{n}}, err
	case "$exists":
		n := &Node{Op: Exists, Path: path, Operand: value.True}
		if !value.Truthy(operand) {
			n = negate(n)
		}
		return n, nil
	case "$not":
		return c.not(path, operand, place)
	case "$all":
		return c.all(path, operand, place)
	case "$elemMatch":
		return c.elemMatch(path, operand, place)
	case "$near", "$nearSphere", "$geoWithin", "$geoIntersects", "$within":
		return nil, value.Lacking(name, value.Errorf(value.NotImplemented, place, "%s is not supported", name))
	}
	op := Op(slices.Index(opNames[:], name))
	n := &Node{Op: op, Path: path, Operand: operand}
	switch op {
	case Eq, Gt, Gte, Lt, Lte:
		return comparison(op, path, operand, place)
	case Type:
		return n, n.parseTypes(place)
	case Size:
		return n, n.parseSize(place)
	case Mod:
		return n, n.parseModulus(place)
	case BitsAllSet, BitsAnySet, BitsAllClear, BitsAnyClear:
		if err := n.parseBits(place); err != nil {
			return nil, err
		}
		return n, c.chargeTable(8*len(n.numbers), place)
	}
	return nil, value.Errorf(value.BadValue, place, "unknown operator: %s", name)
}

func comparison(op Op, path value.Path, operand value.Value, place string) (*Node, error) {
	if operand.Type == value.TypeUndefined || operand.Type == value.TypeRegex && op != Eq {
		return nil, value.Errorf(value.BadValue, place, "%s cannot compare with %s", op, value.TypeName(operand.Type))
	}
	return &Node{Op: op, Path: path, Operand: operand}, nil
}

func (c *compiler) regex(path value.Path, regex, options value.Value, place string) (*Node, error) {
	source, flags := value.Text(regex), value.Text(options)
	switch {
	case options.Type != value.TypeString && options.Type != value.TypeMissing:
		return nil, value.Errorf(value.BadValue, place, "$options needs a string")
	case regex.Type == value.TypeRegex:
		var own string
		if source, own = regex.Regex(); own != "" && flags != "" {
			return nil, value.Errorf(51075, place, "options are given both in $regex and in $options")
		}
		flags += own
	case regex.Type != value.TypeString:
		return nil, value.Errorf(value.BadValue, place, "$regex needs a string, not %s", value.Brief(regex))
	}
	if c.patterns++; c.patterns > patternsMax {
		return nil, value.Errorf(value.BadValue, place, "a filter has at most %d regular expressions", patternsMax)
	}
	pattern, err := c.scope.CompilePattern(source, flags, place)
	if err != nil {
		return nil, err
	}
	regex = value.Value{Type: value.TypeRegex, Data: bsoncore.AppendRegex(nil, source, flags)}
	return &Node{Op: Regex, Path: path, Operand: regex, Patterns: []*Pattern{pattern}}, c.chargeTable(pattern.Bytes, place)
}

func (c *compiler) chargeTable(size int, place string) error {
	if c.tablesBytes += size; c.tablesBytes > tablesBytesMax {
		return value.Errorf(value.BadValue, place, "the regular expressions and bit masks of a filter need more than %d MiB when compiled", tablesBytesMax>>20)
	}
	return nil
}

func (c *compiler) in(path value.Path, operand value.Value, place string) (*Node, error) {
	if operand.Type != value.TypeArray {
		return nil, value.Errorf(value.BadValue, place, "needs an array, not %s", value.Brief(operand))
	}
	n := &Node{Op: In, Path: path, Operand: operand}
	for i, item := range value.Items(operand) {
		switch {
		case isOperators(item) || item.Type == value.TypeUndefined:
			return nil, value.Errorf(value.BadValue, value.Item(place, i), "needs values, not %s", value.Brief(item))
		case item.Type == value.TypeRegex:
			regex, err := c.regex(path, item, value.Missing, value.Item(place, i))
			if err != nil {
				return nil, err
			}
			n.Patterns = append(n.Patterns, regex.Patterns...)
		default:
			n.Values = append(n.Values, item)
		}
	}
	return c.sortValues(n), nil
}

func (c *compiler) sortValues(in *Node) *Node {
	slices.SortStableFunc(in.Values, c.scope.Collation.Compare)
	in.Values = slices.CompactFunc(in.Values, c.scope.Collation.Equal)
	return in
}

func (c *compiler) not(path value.Path, operand value.Value, place string) (*Node, error) {
	if operand.Type != value.TypeRegex && !isOperators(operand) {
		return nil, value.Errorf(value.BadValue, place, "$not needs a regular expression or a document of operators")
	}
	n, err := c.field(path, operand, place)
	if err != nil {
		return nil, err
	}
	return negate(n), nil
}

func (c *compiler) all(path value.Path, operand value.Value, place string) (*Node, error) {
	if operand.Type != value.TypeArray {
		return nil, value.Errorf(value.BadValue, place, "$all needs an array, not %s", value.Brief(operand))
	}
	items := value.Items(operand)
	if len(items) == 0 && path != nil {
		return &Node{Op: Or}, nil
	} else if len(items) == 0 {
		return &Node{Op: In, Path: path, Operand: operand}, nil
	}
	and := &Node{Op: And}
	for i, item := range items {
		name, _ := value.First(item.Data)
		if isOperators(item) != isOperators(items[0]) || isOperators(item) && name != "$elemMatch" {
			return nil, value.Errorf(value.BadValue, value.Item(place, i), "$all accepts only values or only $elemMatch")
		}
		n, err := c.field(path, item, value.Item(place, i))
		if err == nil {
			err = c.attach(and, n, place)
		}
		if err != nil {
			return nil, err
		}
	}
	return and, nil
}

func (c *compiler) elemMatch(path value.Path, operand value.Value, place string) (*Node, error) {
	if operand.Type != value.TypeDocument {
		return nil, value.Errorf(value.BadValue, place, "$elemMatch needs a document, not %s", value.Brief(operand))
	}
	defer func(nested bool) { c.nested = nested }(c.nested)
	c.nested = true
	n := &Node{Op: ElemMatch, Path: path, Operand: operand}
	var and *Node
	var err error
	if isOperators(operand) && !isTopLevel(operand) {
		n.Op = ElemMatchValue
		and, err = c.operators(nil, operand, place)
	} else {
		and, err = c.document(operand.Data, place)
	}
	if err != nil {
		return nil, err
	}
	n.adopt(and)
	return n, nil
}

func (n *Node) parseTypes(place string) error {
	names := []value.Value{n.Operand}
	if n.Operand.Type == value.TypeArray {
		names = value.Items(n.Operand)
	}
	if len(names) == 0 {
		return value.Errorf(value.FailedToParse, place, "$type needs at least one type")
	}
	for _, name := range names {
		switch t, ok := value.ParseType(name); {
		case ok:
			n.types = append(n.types, t)
		case value.Text(name) == "number":
			n.types = append(n.types, value.TypeInt32, value.TypeInt64, value.TypeDouble, value.TypeDecimal)
		case name.Type == value.TypeString || value.IsNumber(name):
			return value.Errorf(value.BadValue, place, "%s is no type", value.Brief(name))
		default:
			return value.Errorf(value.TypeMismatch, place, "$type needs the name or number of a type")
		}
	}
	slices.Sort(n.types)
	n.types = slices.Compact(n.types)
	return nil
}

func (n *Node) parseSize(place string) error {
	size, ok := value.Integer(n.Operand)
	if !ok || size < 0 || size > math.MaxInt32 {
		return value.Errorf(value.BadValue, place, "$size needs an integer that is not negative, not %s", value.Brief(n.Operand))
	}
	n.numbers = []int64{size}
	return nil
}

func (n *Node) parseModulus(place string) error {
	wrong := value.Errorf(value.BadValue, place, "$mod needs [divisor, remainder], with a divisor other than 0")
	if n.Operand.Type != value.TypeArray {
		return wrong
	}
	for _, item := range value.Fields(n.Operand.Data) {
		number, ok := value.Truncate(item)
		if !ok {
			return wrong
		}
		n.numbers = append(n.numbers, number)
	}
	if len(n.numbers) != 2 || n.numbers[0] == 0 {
		return wrong
	}
	return nil
}

func (n *Node) parseBits(place string) error {
	wrong := value.Errorf(value.BadValue, place, "%s needs a mask that is not negative, or an array of bit positions", n.Op)
	mask := n.Operand
	if value.IsNumber(mask) {
		wrong = value.Errorf(value.FailedToParse, place, "%s needs a mask that is an integer and not negative", n.Op)
	}
	if number, ok := value.Integer(mask); ok && number >= 0 {
		mask = value.Int64(number)
	} else if mask.Type == value.TypeBinary && len(mask.Data) <= 64<<10 {
		mask.Data = mask.Data[5:]
	} else if mask.Type != value.TypeArray {
		return wrong
	}
	if mask.Type != value.TypeArray {
		for position := range int64(8 * len(mask.Data)) {
			if mask.Data[position/8]>>(position%8)&1 == 1 {
				n.numbers = append(n.numbers, position)
			}
		}
		return nil
	}
	for _, item := range value.Fields(mask.Data) {
		position, ok := value.Integer(item)
		if !ok || position < 0 || position > math.MaxInt32 {
			return wrong
		}
		n.numbers = append(n.numbers, position)
	}
	return nil
}
