package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/transfer/keys"
)

const kvSpacesHelp = `List the keyspaces that are declared or have keys, with their policies.
A terminal gets a table, in which ~ marks an estimate, ≥ a lower bound and ? an unknown size.
A pipe gets a line of arguments for varve kv declare for each keyspace. Standard error
then names the Redis databases that are not declared.

  varve kv spaces

`

const kvDeclareHelp = `Declare a keyspace. The fields replace its whole policy; docs/keys/KEYS.md lists them.
Keys on other shards stay there unless you name a shard, such as shard=1.

  varve kv declare config watch=true
  varve kv declare sessions engine=memory max_memory=256MiB overflow=disk ttl=12h
  varve kv declare files value_max=5GiB
  varve kv declare flags regions=eu,us home=eu
  varve kv declare users copies=3 w=2 r=2

`

const kvDropHelp = `Delete a keyspace with all its keys and its policy.

  varve kv drop sessions --yes

`

// declaredSpace is a keyspace as the server shows it.
type declaredSpace struct {
	Name, Error string
	Warning     string
	Declared    bool
	Policy      map[string]json.RawMessage
	Size        *spaceSize
}

// String returns the arguments of varve kv declare.
func (s declaredSpace) String() string {
	words := []string{s.Name}
	for _, field := range slices.Sorted(maps.Keys(s.Policy)) {
		value := strings.Trim(string(s.Policy[field]), `"`)
		var names []string
		if json.Unmarshal(s.Policy[field], &names) == nil {
			value = strings.Join(names, ",")
		}
		words = append(words, field+"="+value)
	}
	return terminal.Text(strings.TrimSpace(strings.Join(append(words, s.Error), " ")))
}

const forceHelp = "also drop replicated keys whose last change no other region has"

// nameFields hold names, also if those look like numbers.
var nameFields = []string{"regions", "home", "nodes"}

func spacePath(c *keys.Client, force bool) string {
	path := "/kv/spaces/" + url.PathEscape(c.Space)
	if force {
		path += "?force=true"
	}
	return path
}

func (p *program) kvSpacesCommand() *cobra.Command {
	var sizes bool
	cmd := newKVCommand("spaces", "list keyspaces", kvSpacesHelp, func(ctx context.Context, c *keys.Client, _ []string) error {
		c.Warn = p.warnOnce()
		table := readable.Table{Right: []int{2, 3}}
		table.Add("KEYSPACE", "ENGINE", "KEYS", "SIZE", "POLICY")
		inMemory := sizesInMemory(ctx, c)
		err := eachKeyspace(ctx, c, sizes, func(space declaredSpace) {
			if sizes {
				table.Add(space.row(sizeOf(ctx, c, space, inMemory))...)
			} else {
				fmt.Fprintln(p.stdout, space)
			}
			delete(inMemory, space.Name)
			if space.Warning != "" {
				fmt.Fprintln(p.stderr, "warning:", terminal.Text(space.Name+": "+space.Warning))
			}
		})
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(inMemory)) {
			switch size := inMemory[name]; {
			case size.Keys == 0 || !strings.HasPrefix(name, "redis:"):
			case sizes:
				table.Add(declaredSpace{Name: name, Policy: map[string]json.RawMessage{"engine": []byte(`"memory"`)}}.row(size)...)
			default:
				p.say("note: %s has %s and needs no declaration; --table lists it", name, readable.Counted(size.Keys, "key"))
			}
		}
		if !sizes {
			return nil
		}
		return table.Write(p.stdout, p.columns())
	})
	cmd.Flags().BoolVar(&sizes, "table", p.screen.Terminal, "print a table with keys and sizes, as a terminal gets it")
	return cmd
}

// eachKeyspace visits the keyspaces that are declared or have keys on disk. sizes asks for their sizes.
func eachKeyspace(ctx context.Context, c *keys.Client, sizes bool, visit func(declaredSpace)) error {
	for after := ""; ; {
		var page struct {
			Spaces []declaredSpace
			Next   string
		}
		path := "/kv/spaces?after=" + url.QueryEscape(after)
		if sizes {
			path += "&sizes=true"
		}
		if err := c.Call(ctx, http.MethodGet, path, nil, &page); err != nil {
			return err
		}
		for _, space := range page.Spaces {
			visit(space)
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}

// sayIfNoKeyspace follows an empty result. It is no error, since a keyspace that is not
// declared exists only while it has keys.
func (p *program) sayIfNoKeyspace(ctx context.Context, c *keys.Client) {
	var names []string
	err := eachKeyspace(ctx, c, false, func(space declaredSpace) { names = append(names, space.Name) })
	if err == nil && !slices.Contains(names, c.Space) && !strings.HasPrefix(c.Space, "redis:") {
		p.say("no such keyspace %q%s: it has no keys and is not declared", c.Space, config.Suggest(c.Space, names))
	}
}

func (p *program) kvDeclareCommand() *cobra.Command {
	var force bool
	cmd := newKVCommand("declare KEYSPACE [FIELD=VALUE...]", "set the policy of a keyspace", kvDeclareHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		fields := map[string]any{}
		for _, arg := range args {
			name, value, ok := strings.Cut(arg, "=")
			if !ok {
				return fmt.Errorf("%w: %q is not of the form FIELD=VALUE, such as watch=true", errUsage, arg)
			}
			name = strings.ReplaceAll(name, "-", "_")
			if fields[name] = value; json.Valid([]byte(value)) && (!slices.Contains(nameFields, name) || value[0] == '[') {
				fields[name] = json.RawMessage(value)
			}
		}
		if err := p.keepPlacement(ctx, c, fields); err != nil {
			return err
		}
		body, err := json.Marshal(fields)
		if err != nil {
			return err
		}
		var space declaredSpace
		if err := c.Call(ctx, http.MethodPut, spacePath(c, force), bytes.NewReader(body), &space); err != nil {
			return withOmittedFields(ctx, c, fields, err)
		}
		if space.Name == "" {
			return fmt.Errorf("request to %s: %w", c.Server, connect.ErrForeign)
		}
		if space.Warning != "" {
			if _, err := fmt.Fprintln(p.stderr, "warning:", terminal.Text(space.Warning)); err != nil {
				return err
			}
		}
		_, err = fmt.Fprintln(p.stdout, space)
		return err
	})
	cmd.Flags().BoolVar(&force, "force", false, forceHelp+", or accept a lost copy or region")
	return cmd
}

// keepPlacement adds the present shard to a declaration that names none, if the keys would else move to shard 1.
func (p *program) keepPlacement(ctx context.Context, c *keys.Client, fields map[string]any) error {
	if fields["shard"] != nil {
		return nil
	}
	var present struct {
		Policy struct{ Shard json.RawMessage }
		Shards []struct{ Shard int }
		Moving bool
	}
	err := c.Call(ctx, http.MethodGet, spacePath(c, false), nil, &present)
	if refusal, ok := errors.AsType[*keys.Refusal](err); ok && refusal.Status != http.StatusServiceUnavailable {
		return nil // The user may have no right to read. The server then warns of a move.
	}
	if n := len(present.Shards); present.Policy.Shard != nil && (present.Moving || n > 0 && present.Shards[n-1].Shard > 1) {
		fields["shard"] = present.Policy.Shard
		p.say("%s keeps shard=%s; name a shard to move its keys", c.Space, terminal.Text(strings.Trim(string(present.Policy.Shard), `"`)))
	}
	return err
}

// withOmittedFields adds to the refusal of a declaration which fields of the present policy it leaves out.
func withOmittedFields(ctx context.Context, c *keys.Client, given map[string]any, err error) error {
	refusal, ok := errors.AsType[*keys.Refusal](err)
	if !ok || refusal.Status != http.StatusBadRequest && refusal.Status != http.StatusConflict {
		return err
	}
	var present declaredSpace
	_ = c.Call(ctx, http.MethodGet, spacePath(c, false), nil, &present) // The refusal stands without the hint.
	maps.DeleteFunc(present.Policy, func(field string, _ json.RawMessage) bool {
		return given[field] != nil || field == "id" || field == "nodes" || field == "nodes_version" // The server keeps these.
	})
	if !present.Declared || len(present.Policy) == 0 {
		return err
	}
	return fmt.Errorf("%w; a declaration gives the whole policy, and this one leaves out %s", err, declaredSpace{Policy: present.Policy})
}

func (p *program) kvDropCommand() *cobra.Command {
	var yes, force bool
	cmd := newKVCommand("drop KEYSPACE", "delete a keyspace", kvDropHelp, func(ctx context.Context, c *keys.Client, _ []string) error {
		if !yes {
			return fmt.Errorf("%w: this deletes all keys of %s: say --yes", errUsage, c.Space)
		}
		return c.Call(ctx, http.MethodDelete, spacePath(c, force), nil, nil)
	})
	cmd.Flags().BoolVar(&yes, "yes", false, "delete the keys for good")
	cmd.Flags().BoolVar(&force, "force", false, forceHelp)
	return cmd
}
