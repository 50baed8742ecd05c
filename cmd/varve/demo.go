package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/bench/demo"
	"github.com/varve-db/varve/docs"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/listener"
)

const demoHelp = `Run a server with generated data: three hours of a web shop on six hosts, a
dashboard, a firing alert, keys and documents. One service and its host send by
OTLP. New samples keep arriving.

  varve demo
  varve demo --http.listen=127.0.0.1:8080

The data is in a temporary directory, which the demo deletes when it stops. The
demo reads none of your configuration files and no VARVE_ variable. Whoever
reaches its address may change its data.
`

const demoWelcome = `The Varve demo is running at %[1]s

  Dashboard  %[1]s/#/views?name=%[2]s
  Alert      %[1]s/#/alerts (press "What changed?")
  Terminal   varve query --url=%[1]s shop_build_info

All data is generated. Ctrl-C stops the demo and deletes %[3]s.
`

const (
	demoSettings = `global: {evaluation_interval: 5s}
rules: {host-alerts: true, service-alerts: true}
self-scrape: {interval: 5s}
log: {level: warn}
`
	// demoRouting lets the visitor try silences. Its receiver sends nothing.
	demoRouting = "route: {receiver: demo}\nreceivers: [{name: demo}]\n"
)

func (p *program) demoCommand() *cobra.Command {
	var listen string
	cmd := newCommand("demo", "try Varve on generated data, without any setup", demoHelp, func(ctx context.Context, _ []string) error {
		return p.runDemo(ctx, listen)
	})
	cmd.Flags().StringVar(&listen, "http.listen", "127.0.0.1:7480", "address and port of the web UI and the API")
	return cmd
}

// runDemo serves generated data until ctx ends.
func (p *program) runDemo(ctx context.Context, listen string) (err error) {
	// A closed terminal must not leave the directory behind.
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	defer stop()
	directory, err := os.MkdirTemp("", "varve-demo-")
	if err != nil {
		return fmt.Errorf("create the demo's temporary directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(directory)) }()
	node, err := p.openDemo(ctx, directory, listen)
	if err != nil {
		return p.advised(err, directory)
	}

	// A server that is stopped during its start may still create files after Serve has returned.
	// So it stops only once it is ready, which takes a moment in an empty directory.
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() {
		served <- node.Serve(serving)
		stop() // A server that fails ends the feed.
		stopServing()
	}()
	if sleep.On(serving, node.Ready()) {
		if fed := p.feedDemo(ctx, node.Address(), directory); fed != nil && ctx.Err() == nil {
			err = fmt.Errorf("write the demo's data: %w", fed)
		}
	}
	stopServing()
	return errors.Join(err, <-served, node.Close())
}

// openDemo passes neither the environment nor a file of the user, so the node cannot reach real data or buckets.
func (p *program) openDemo(ctx context.Context, directory, listen string) (*server.Node, error) {
	settings, routing := filepath.Join(directory, "varve.yml"), filepath.Join(directory, "alertmanager.yml")
	for path, text := range map[string]string{settings: demoSettings, routing: demoRouting} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	c, err := config.Load(config.Sources{ReadFile: os.ReadFile, Args: []string{
		"--http.listen=" + listen,
		// Whoever lets other machines see the generated data wants them to try all pages.
		"--web.protected-mode=" + strconv.FormatBool(listener.LocalHost(listen)),
		"--storage.path=" + filepath.Join(directory, "data"),
		"--alertmanager.config.file=" + routing,
		"--config.file=" + settings,
	}})
	if err != nil {
		return nil, usage(err)
	}
	log, _ := server.NewLogger(p.stderr, c.Log)
	if p.inImage() {
		warnOfLoopback(log, listen)
	}
	return server.Open(ctx, c, server.Options{
		Build: build(), Manual: docs.Manual, Log: log, Demo: true,
		KeepMemoryLimit: true, KeepPace: true, // So little data needs no tuning of the garbage collector.
	})
}

func (p *program) feedDemo(ctx context.Context, address, directory string) error {
	feed := demo.Feed{
		URL:    localURL(address),
		Client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, // This transport uses no proxy.
		Now:    time.Now,
		Random: rand.New(rand.NewPCG(1, 1)), // Every demo tells the same story.
	}
	if err := feed.Fill(ctx); err != nil {
		return err
	}
	fmt.Fprintf(p.stdout, demoWelcome, feed.URL, demo.Dashboard, directory)
	return feed.Run(ctx)
}

// localURL returns where this machine reaches a listener, also one that listens on all addresses.
func localURL(address string) string {
	if host, port, err := net.SplitHostPort(address); err == nil && net.ParseIP(host).IsUnspecified() {
		address = net.JoinHostPort("127.0.0.1", port)
	}
	return "http://" + address
}
