package alertmanager

import (
	"errors"
	"fmt"
	htmltemplate "html/template"
	"os"
	"slices"
	"strings"
	texttemplate "text/template"
	"text/template/parse"

	"github.com/prometheus/alertmanager/template"
	"go.yaml.in/yaml/v3"
)

// TemplateFault is a file of templates that is missing, or a template of a receiver that cannot work.
// The library accepts both, and fails only at a real notification.
type TemplateFault struct {
	Line int
	Text string

	receiver, integration string // such as slack[0]; empty for a file
}

// TemplateFaults returns the faults of the templates. The other receivers work in spite of them.
func (c *Config) TemplateFaults() []TemplateFault { return c.faults }

// templateError returns the first fault of one integration.
func (c *Config) templateError(receiver, integration string) error {
	for _, f := range c.faults {
		if f.receiver == receiver && f.integration == integration {
			return errors.New("template: " + f.Text) // delivery.Reason knows the word.
		}
	}
	return nil
}

// readTemplates reads the library's templates, then Varve's, then the user's. A later definition replaces an earlier one.
// Text is that of the configuration.
func (c *Config) readTemplates(text []byte) (err error) {
	var defined *texttemplate.Template
	c.templates, err = template.FromGlobs(nil, func(plain *texttemplate.Template, html *htmltemplate.Template) {
		defined = plain
		plain.Funcs(c.pageFunctions())
		html.Funcs(c.pageFunctions())
	})
	if err != nil {
		return err
	}
	if err := c.templates.Parse(strings.NewReader(chatDefaults)); err != nil {
		return err
	}
	for _, pattern := range c.file.Templates {
		if err := c.templates.FromGlob(pattern); err != nil {
			return err
		}
	}
	var document yaml.Node
	if yaml.Unmarshal(text, &document) == nil && len(document.Content) > 0 {
		check := templateCheck{defined: defined}
		check.files(c.file.Templates, member(document.Content[0], "templates").Line)
		check.receivers(member(document.Content[0], "receivers"))
		c.faults = check.faults
	}
	return nil
}

// templateCheck finds faults without rendering, since a template may need labels that a made-up alert lacks.
type templateCheck struct {
	defined *texttemplate.Template
	missing error // of the first file that is missing
	faults  []TemplateFault
}

// files reports the paths that do not exist. A pattern with wildcards may match nothing.
func (k *templateCheck) files(patterns []string, line int) {
	for _, pattern := range patterns {
		if _, err := os.Stat(pattern); err != nil && !strings.ContainsAny(pattern, "*?[") {
			k.faults = append(k.faults, TemplateFault{Line: line, Text: "a file of templates cannot be read: " + err.Error()})
			if k.missing == nil {
				k.missing = err
			}
		}
	}
}

// receivers checks each integration of each receiver.
func (k *templateCheck) receivers(list *yaml.Node) {
	for _, receiver := range list.Content {
		for i := 0; receiver.Kind == yaml.MappingNode && i < len(receiver.Content); i += 2 {
			kind, isList := strings.CutSuffix(receiver.Content[i].Value, "_configs")
			if !isList {
				continue
			}
			for n, integration := range receiver.Content[i+1].Content {
				owner := TemplateFault{receiver: member(receiver, "name").Value, integration: fmt.Sprintf("%s[%d]", kind, n)}
				k.fields(owner, integration)
				k.defaults(owner, kind, integration.Line)
			}
		}
	}
}

// fields checks the texts in and below a node. It passes over secrets, which are no templates and must not be quoted.
func (k *templateCheck) fields(owner TemplateFault, node *yaml.Node) {
	if strings.Contains(node.Value, "{{") {
		k.text(owner, node.Line, node.Value)
	}
	for i, child := range node.Content {
		if isValue := node.Kind == yaml.MappingNode && i%2 == 1; !isValue || !holdsSecret(node.Content[i-1].Value) {
			k.fields(owner, child)
		}
	}
}

func holdsSecret(key string) bool {
	return key == "http_config" || strings.HasSuffix(key, "password") || strings.HasSuffix(key, "secret")
}

// defaults checks the templates such as slack.default.text, which a user's file may have replaced.
func (k *templateCheck) defaults(owner TemplateFault, kind string, line int) {
	var calls []string
	for _, t := range k.defined.Templates() {
		if strings.HasPrefix(t.Name(), kind+".default.") {
			calls = append(calls, fmt.Sprintf("{{ template %q }}", t.Name()))
		}
	}
	slices.Sort(calls)
	k.text(owner, line, strings.Join(calls, ""))
}

// text parses a field as its sender does, and follows the templates that it calls.
func (k *templateCheck) text(owner TemplateFault, line int, text string) {
	all, err := k.defined.Clone()
	if err == nil {
		all, err = all.New("").Parse(text)
	}
	if err == nil && all.Tree != nil {
		if name := undefinedTemplate(all, all.Root, map[string]bool{}); name != "" {
			err = fmt.Errorf("the template %q is not defined in any file of templates", name)
			if k.missing != nil {
				err = fmt.Errorf("%w (%w)", err, k.missing)
			}
		}
	}
	if err != nil {
		owner.Line = line
		owner.Text = fmt.Sprintf("receiver %q, %s: %v", owner.receiver, owner.integration, err)
		k.faults = append(k.faults, owner)
	}
}

// undefinedTemplate returns the first name that is called in or through a node, and that all does not define.
func undefinedTemplate(all *texttemplate.Template, node parse.Node, seen map[string]bool) string {
	var below []parse.Node
	switch n := node.(type) {
	case *parse.ListNode:
		if n != nil { // A branch without else has a nil list.
			below = n.Nodes
		}
	case *parse.IfNode:
		below = []parse.Node{n.List, n.ElseList}
	case *parse.RangeNode:
		below = []parse.Node{n.List, n.ElseList}
	case *parse.WithNode:
		below = []parse.Node{n.List, n.ElseList}
	case *parse.TemplateNode:
		called := all.Lookup(n.Name)
		if called == nil || called.Tree == nil {
			return n.Name
		}
		if !seen[n.Name] {
			seen[n.Name] = true
			below = []parse.Node{called.Root}
		}
	}
	for _, child := range below {
		if name := undefinedTemplate(all, child, seen); name != "" {
			return name
		}
	}
	return ""
}

// member returns the value of a key, or an empty node.
func member(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return &yaml.Node{}
}
