package rules

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"
)

// A template of a stored group may produce bytesBase in one round, and bytesPerAlert more for
// each alert. Its output counts, and so does the result of every function. Templates in files
// are the operator's, and do not pay for the counting.
const (
	bytesBase     = 32 << 20
	bytesPerAlert = 16 << 10
	// valueBytes is what a value counts for besides its text and its elements.
	valueBytes = 16
)

// countBytes rewrites a template so that all that it produces passes the function spend.
func countBytes(text string) string {
	trees, err := parseTemplate(text)
	if err != nil {
		return text // its expansion reports the error
	}
	var counted strings.Builder
	for _, name := range slices.Sorted(maps.Keys(trees)) {
		tree := trees[name]
		if countList(tree.Root); name != separator {
			fmt.Fprintf(&counted, "{{define %q}}%s{{end}}", name, tree.Root)
		}
	}
	return trees[separator].Root.String() + counted.String()
}

func countList(list *parse.ListNode) {
	if list == nil {
		return
	}
	for _, node := range list.Nodes {
		var branch parse.BranchNode
		switch n := node.(type) {
		case *parse.TextNode:
			n.Text = fmt.Appendf(nil, "{{spend %q}}", n.Text)
		case *parse.ActionNode:
			countPipe(n.Pipe, len(n.Pipe.Decl) == 0)
		case *parse.TemplateNode:
			countPipe(n.Pipe, false)
		case *parse.RangeNode:
			branch = n.BranchNode
		case *parse.IfNode:
			branch = n.BranchNode
		case *parse.WithNode:
			branch = n.BranchNode
		}
		countPipe(branch.Pipe, false)
		countList(branch.List)
		countList(branch.ElseList)
	}
}

func countPipe(pipe *parse.PipeNode, printed bool) {
	if pipe == nil {
		return
	}
	var counted []*parse.CommandNode
	for i, command := range pipe.Cmds {
		for _, arg := range command.Args {
			if chain, ok := arg.(*parse.ChainNode); ok {
				arg = chain.Node
			}
			if inner, ok := arg.(*parse.PipeNode); ok {
				countPipe(inner, false)
			}
		}
		counted = append(counted, command)
		if calls := i > 0 || len(command.Args) > 1; calls || printed {
			counted = append(counted, &parse.CommandNode{Args: []parse.Node{parse.NewIdentifier("spend")}})
		}
	}
	pipe.Cmds = counted
}

// allowance counts the bytes that a template has produced.
type allowance struct {
	spent, limit int
	// hold is told how much memory the template may hold now. Its error ends the template.
	hold func(bytes int) error
}

// check fails unless there is room for so many times n bytes. A nil allowance has room.
func (a *allowance) check(times, n int) error {
	if a == nil {
		return nil
	}
	if n > (a.limit-a.spent)/times {
		return fmt.Errorf("the template produces more than %d MiB", a.limit>>20)
	}
	return a.hold(2 * (a.spent + times*n)) // a buffer grows by copying
}

// size estimates the bytes of v. It stops counting above the limit.
func (a *allowance) size(v reflect.Value) int {
	n := valueBytes
	switch v.Kind() {
	case reflect.String:
		n += v.Len()
	case reflect.Interface, reflect.Pointer:
		n = a.size(v.Elem())
	case reflect.Map, reflect.Slice:
		for key, element := range v.Seq2() {
			if n += a.size(key) + a.size(element); n > a.limit {
				break
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanInterface() {
				n += a.size(v.Field(i))
			}
		}
	}
	return n
}

// functions returns spend, and replacements for the functions whose result can be many times
// larger than any argument. These check for room first.
func (a *allowance) functions() map[string]any {
	return map[string]any{
		"spend": func(v reflect.Value) (reflect.Value, error) {
			n := a.size(v)
			err := a.check(1, n)
			a.spent += n
			return v, err
		},
		"print": a.checked(fmt.Sprint), "println": a.checked(fmt.Sprintln), "printf": a.printf,
		"html": a.checked(template.HTMLEscaper), "js": a.checked(template.JSEscaper), "urlquery": a.checked(template.URLQueryEscaper),
	}
}

func (a *allowance) checked(join func(...any) string) func(...any) (string, error) {
	return func(args ...any) (string, error) {
		if err := a.check(1, a.size(reflect.ValueOf(args))); err != nil {
			return "", err
		}
		return join(args...), nil
	}
}

var (
	formatVerb  = regexp.MustCompile(`%(?:\[[^\]]*\]|[-+# .*0-9])*`)
	formatWidth = regexp.MustCompile(`[0-9]+|\*`)
)

// printf assumes that each verb prints all arguments, and pads each of their elements.
func (a *allowance) printf(format string, args ...any) (string, error) {
	if err := a.check(valueBytes, len(format)); err != nil {
		return "", err
	}
	const widthMax = 10_000_000 // fmt refuses greater ones
	star, verbs, padding := 0, formatVerb.FindAllString(format, -1), 0
	for _, arg := range args {
		if v := reflect.ValueOf(arg); v.CanInt() {
			star = max(star, int(min(max(v.Int(), -v.Int()), widthMax)))
		}
	}
	for _, text := range formatWidth.FindAllString(strings.Join(verbs, ""), -1) {
		width, err := strconv.Atoi(text)
		if err != nil {
			width = star
		}
		padding = min(padding+min(width, widthMax), a.limit)
	}
	if err := a.check(1+len(verbs)+padding/valueBytes, a.size(reflect.ValueOf(args))); err != nil {
		return "", err
	}
	return fmt.Sprintf(format, args...), nil
}
