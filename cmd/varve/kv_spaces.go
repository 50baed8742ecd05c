package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer/keys"
)

const kvSpacesHelp = `List the keyspaces that are declared or have keys on disk, with their policies.

  varve kv spaces

`

const kvDeclareHelp = `Say what a keyspace is. The fields replace its whole policy; docs/keys/KEYS.md lists them.

  varve kv declare config watch=true
  varve kv declare sessions engine=memory max_memory=256MiB overflow=disk ttl=12h
  varve kv declare files value_max=5GiB

`

const kvDropHelp = `Delete a keyspace with all its keys and its policy.

  varve kv drop sessions --yes

`

// declaredSpace is a keyspace as the server shows it.
type declaredSpace struct {
	Name, Error string
	Policy      map[string]json.RawMessage
}

// String returns the arguments of varve kv declare.
func (s declaredSpace) String() string {
	words := []string{s.Name}
	for _, field := range slices.Sorted(maps.Keys(s.Policy)) {
		words = append(words, field+"="+strings.Trim(string(s.Policy[field]), `"`))
	}
	return terminal.Text(strings.TrimSpace(strings.Join(append(words, s.Error), " ")))
}

func spacePath(c *keys.Client) string { return "/kv/spaces/" + url.PathEscape(c.Space) }

func (p *program) kvSpacesCommand() *cobra.Command {
	return newKVCommand("spaces", "list keyspaces", kvSpacesHelp, func(ctx context.Context, c *keys.Client, _ []string) error {
		for after := ""; ; {
			var page struct {
				Spaces []declaredSpace
				Next   string
			}
			if err := c.Call(ctx, http.MethodGet, "/kv/spaces?after="+url.QueryEscape(after), nil, &page); err != nil {
				return err
			}
			for _, space := range page.Spaces {
				fmt.Fprintln(p.stdout, space)
			}
			if after = page.Next; after == "" {
				return nil
			}
		}
	})
}

func (p *program) kvDeclareCommand() *cobra.Command {
	return newKVCommand("declare KEYSPACE [FIELD=VALUE...]", "set the policy of a keyspace", kvDeclareHelp, func(ctx context.Context, c *keys.Client, args []string) error {
		fields := map[string]any{}
		for _, arg := range args {
			name, value, ok := strings.Cut(arg, "=")
			if !ok {
				return fmt.Errorf("%w: %q is not of the form FIELD=VALUE, such as watch=true", errUsage, arg)
			}
			name = strings.ReplaceAll(name, "-", "_")
			if fields[name] = value; json.Valid([]byte(value)) {
				fields[name] = json.RawMessage(value)
			}
		}
		body, err := json.Marshal(fields)
		if err != nil {
			return err
		}
		var space declaredSpace
		if err := c.Call(ctx, http.MethodPut, spacePath(c), bytes.NewReader(body), &space); err != nil {
			return err
		}
		_, err = fmt.Fprintln(p.stdout, space)
		return err
	})
}

func (p *program) kvDropCommand() *cobra.Command {
	var yes bool
	cmd := newKVCommand("drop KEYSPACE", "delete a keyspace", kvDropHelp, func(ctx context.Context, c *keys.Client, _ []string) error {
		if !yes {
			return fmt.Errorf("%w: this deletes all keys of %s: say --yes", errUsage, c.Space)
		}
		return c.Call(ctx, http.MethodDelete, spacePath(c), nil, nil)
	})
	cmd.Flags().BoolVar(&yes, "yes", false, "delete the keys for good")
	return cmd
}
