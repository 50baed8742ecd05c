package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/server/retain"
)

const retentionHelp = `Report what retention would remove now, by policy. Nothing is removed.
Data that is still in its grace period (retention.grace) is listed below the table.

  varve retention --dry-run                                  by the policies of the server at 127.0.0.1:7480
  varve retention --dry-run --config.file=varve.yml          by the settings of a file, before you reload
  varve retention --dry-run --storage.path=data --config.file=varve.yml   of a directory that no server uses

`

// retainer asks what retention would remove.
type retainer struct {
	dryRun, json       bool
	url, path, file    string
	reach              connect.Options
	stdout, stderr     io.Writer
	cutShort           []string // rules of the file, which the server may not have loaded
	env                []string
	readConfiguredFile func(path string) ([]byte, error)
}

func (r *retainer) run(ctx context.Context, _ []string) error {
	if !r.dryRun {
		return fmt.Errorf("%w: retention runs in the server; say --dry-run to see what it would remove", errUsage)
	}
	var load []string
	if r.file != "" {
		load = append(load, "--config.file="+r.file)
	}
	if r.path != "" {
		load = append(load, "--storage.path="+r.path)
	}
	c, err := config.Load(config.Sources{Args: load, Env: r.env, ReadFile: r.readConfiguredFile})
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if r.path != "" {
		return offline.RetentionPreview{Config: c, Now: time.Now, JSON: r.json, Out: r.stdout}.Run(ctx)
	}
	if r.file == "" {
		return r.ask(ctx, "")
	}
	r.cutShort = retain.RulesCutShort(c)
	return r.try(ctx, c.Common())
}

// try asks what the settings of the file would remove.
func (r *retainer) try(ctx context.Context, settings config.Common) error {
	all, err := settings.Stated()
	if err != nil {
		return err
	}
	if err := r.ask(ctx, string(all)); err != nil {
		return err
	}
	fmt.Fprintln(r.stderr, "varve: note: this report goes by the file; the server's flags and variables would override it")
	return nil
}

func (p *program) retentionCommand() *cobra.Command {
	r := retainer{stdout: p.stdout, stderr: p.stderr, env: p.env, readConfiguredFile: p.readFile}
	cmd := newCommand("retention", "report what retention would remove", retentionHelp, r.run)
	set := cmd.Flags()
	set.BoolVar(&r.dryRun, "dry-run", false, "report what would be removed")
	bindAddress(set, &r.url, "address of the server")
	set.StringVar(&r.path, "storage.path", "", "data directory that no server uses, instead of a server")
	set.StringVar(&r.file, "config.file", "", "file whose retention settings are used instead of the server's")
	set.BoolVar(&r.json, "json", false, "report in JSON")
	bindReach(set, &r.reach)
	return cmd
}

// ask asks a server; without policies by its own.
func (r *retainer) ask(ctx context.Context, policies string) error {
	client, err := r.reach.Client(1)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimRight(r.url, "/")+"/api/v1/admin/retention/dry_run", strings.NewReader(policies))
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("request to %s: %w", r.url, err)
	}
	defer response.Body.Close()
	var answer struct {
		Status, Error string
		Data          json.RawMessage
	}
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return fmt.Errorf("request to %s: status %s: %w", r.url, response.Status, err)
	}
	if json.Unmarshal(text, &answer) != nil {
		return fmt.Errorf("request to %s: status %s: %.400s", r.url, response.Status, terminal.Text(string(text)))
	}
	if answer.Status != "success" {
		return errors.New(terminal.Text(answer.Error))
	}
	return retain.WriteReport(r.stdout, answer.Data, r.json, r.cutShort...)
}
