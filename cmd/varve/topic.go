package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/transfer/keys"
)

const topicHelp = `List, publish to and follow the topics of a running server.

  varve topic list
  varve topic publish orders 'order 17'
  varve topic tail orders
`

const topicListHelp = `List the topics, or one, with their groups. A group's lag counts the messages that it has
yet to get, and pending those that it got and has not acknowledged. OLDEST is the age of
the oldest of both, and DEAD counts the topic's dead letters.

  varve topic list
  varve topic list orders --json

`

const topicPublishHelp = `Publish MESSAGE, and print its id. Without MESSAGE, each line of --file or of standard
input is a message, and is sent as it arrives. Blank lines are left out. The first message
creates the topic. After a failure the command stops, and names the line.

  varve topic publish orders 'order 17' --field=trace=a1
  varve topic publish orders --file=orders.txt
  varve topic publish invoices --file=invoice.pdf --format=whole

`

const topicTailHelp = `Print the last messages of a topic, and new ones as they arrive. The command reads without
a group, so it removes nothing from consumers, and it resumes after a lost connection. If
retention removed messages before it read them, it warns, and the exit code is 1.

  varve topic tail orders
  varve topic tail orders.dead --after=start --follow=false
  varve topic tail orders --last=0 --limit=1 --format=raw

`

// topicCommand groups the commands for topics.
func (p *program) topicCommand() *cobra.Command {
	return newGroup("topic", "list, publish to and follow topics", topicHelp,
		p.topicListCommand(), p.topicPublishCommand(), p.topicTailCommand())
}

// checkChoice refuses a flag's value that is none of the choices.
func checkChoice(flag, value string, choices ...string) error {
	if slices.Contains(choices, value) {
		return nil
	}
	return fmt.Errorf("%w: --%s is %q, it must be one of %s", errUsage, flag, value, strings.Join(choices, ", "))
}

func (p *program) topicListCommand() *cobra.Command {
	var asJSON bool
	run := func(ctx context.Context, c *keys.Client, _ []string) error {
		c.Warn = p.warnOnce()
		c.Waiting = p.sayWaiting
		topics, err := listTopics(ctx, c)
		switch {
		case err != nil:
			return err
		case asJSON:
			return p.writeLines(topics)
		}
		return p.writeTopics(topics)
	}
	cmd := newKVCommand("list [TOPIC]", "list topics with their groups and lag", topicListHelp, run)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each topic")
	return cmd
}

// listTopics returns the client's topic, or all if it has none.
func listTopics(ctx context.Context, c *keys.Client) (topics []json.RawMessage, err error) {
	if c.Space != "" {
		topics = make([]json.RawMessage, 1)
		return topics, c.Read(ctx, c.TopicPath(), &topics[0])
	}
	for after := ""; ; {
		var page struct {
			Topics []json.RawMessage
			Next   string
		}
		if err := c.Read(ctx, "/kv/topics?limit=1000&after="+after, &page); err != nil {
			return nil, err
		}
		topics = append(topics, page.Topics...)
		if page.Next == "" {
			return topics, nil
		}
		after = page.Next
	}
}

func (p *program) writeTopics(all []json.RawMessage) error {
	if len(all) == 0 {
		p.say("there are no topics; varve topic publish makes one")
		return nil
	}
	table := readable.Table{Right: []int{1, 2, 3, 5, 6, 7}}
	table.Add("TOPIC", "MESSAGES", "SIZE", "DEAD", "GROUP", "LAG", "PENDING", "OLDEST")
	for _, text := range all {
		var t struct {
			Name   string
			Length int64
			Bytes  float64
			Dead   int64 `json:"dead_letters"`
			Groups []struct {
				Name         string
				Lag, Pending int64
				Oldest       float64 `json:"oldest_age_seconds"`
			}
		}
		if err := json.Unmarshal(text, &t); err != nil {
			return fmt.Errorf("read the list of topics: %w", err)
		}
		topic := []string{t.Name, readable.Count(t.Length), readable.Bytes.Format(t.Bytes), readable.Count(t.Dead)}
		if len(t.Groups) == 0 {
			table.Add(append(topic, "-", "-", "-", "-")...)
		}
		for _, g := range t.Groups {
			oldest := "-"
			if g.Oldest > 0 {
				oldest = readable.Age(g.Oldest)
			}
			table.Add(append(slices.Clone(topic), g.Name, readable.Count(g.Lag), readable.Count(g.Pending), oldest)...)
		}
	}
	return table.Write(p.stdout, p.columns())
}

func (p *program) topicPublishCommand() *cobra.Command {
	var file, format string
	var fields []string
	run := func(ctx context.Context, c *keys.Client, args []string) error {
		if err := checkChoice("format", format, "lines", "json", "whole"); err != nil {
			return err
		}
		if len(args) > 0 && (file != "" || format == "json") {
			return fmt.Errorf("%w: MESSAGE is published as it is: give it without --file and --format=json", errUsage)
		}
		pairs, err := cutAll(fields, "=")
		if err != nil {
			return err
		}
		c.Waiting = p.sayWaiting
		job := keys.Publish{Client: c, JSON: format == "json", Fields: map[string]string{}}
		for _, pair := range pairs {
			job.Fields[pair.Name] = pair.Value
		}
		input := io.NopCloser(strings.NewReader(optional(args, 0)))
		if len(args) == 0 {
			if input, _, err = p.openInput(ctx, file); err != nil {
				return err
			}
		}
		defer input.Close()
		if len(args) == 0 && format != "whole" {
			count, err := job.Lines(ctx, input)
			fmt.Fprintf(p.stdout, "%s published\n", readable.Counted(count, "message"))
			return err
		}
		id, err := job.Whole(ctx, input)
		if err != nil {
			return err
		}
		return p.writeLine([]byte(id))
	}
	cmd := newKVCommand("publish TOPIC [MESSAGE]", "publish messages", topicPublishHelp, run)
	set := cmd.Flags()
	set.StringVar(&file, "file", "", "file with the messages")
	set.StringVar(&format, "format", "lines",
		"lines; json for the lines that varve topic tail prints; or whole for one message, byte for byte")
	set.StringArrayVar(&fields, "field", nil, "field of every message, as name=value")
	return cmd
}

func (p *program) topicTailCommand() *cobra.Command {
	var t keys.Tail
	var cmd *cobra.Command
	format, missed := "json", false
	if p.screen.Terminal {
		format = "text"
	}
	run := func(ctx context.Context, c *keys.Client, _ []string) error {
		c.Warn = p.warnOnce()
		if err := checkChoice("format", format, "text", "json", "raw"); err != nil {
			return err
		}
		if t.Limit < 0 || t.Back < 0 {
			return fmt.Errorf("%w: --limit and --last cannot be negative", errUsage)
		}
		if cmd.Flags().Changed("after") && !cmd.Flags().Changed("last") {
			t.Back = 0
		}
		c.Waiting = p.sayWaiting
		t.Client = c
		t.Message = func(m keys.Message) error { return p.writeMessage(m, format) }
		t.Lost = func(err error) { p.say("connecting again: %v", err) }
		t.Missed = func() {
			missed = true
			p.say("warning: messages were removed before they were read")
		}
		t.Empty = func() {
			if p.screen.Terminal && t.Follow {
				p.say("waiting for messages; Ctrl-C ends")
			}
		}
		err := t.Run(ctx)
		if err != nil && ctx.Err() == nil {
			return err
		}
		if missed {
			return errors.New("messages are missing, as the warnings say")
		}
		return nil
	}
	cmd = newKVCommand("tail TOPIC", "print messages as they arrive", topicTailHelp, run)
	set := cmd.Flags()
	set.IntVar(&t.Back, "last", 10, "begin with so many stored messages")
	set.StringVar(&t.After, "after", "end", "begin at the start, at the end, or after the message with this id")
	set.BoolVar(&t.Follow, "follow", true, "wait for new messages")
	set.IntVar(&t.Limit, "limit", 0, "end after so many messages")
	set.StringVar(&format, "format", format, "text as on a terminal, json as in a pipe, or raw for the data alone")
	return cmd
}

func (p *program) writeMessage(m keys.Message, format string) error {
	switch format {
	case "raw":
		return p.writeLine(m.Bytes())
	case "json":
		var line strings.Builder
		encoder := json.NewEncoder(&line)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(m); err != nil {
			return err
		}
		return p.writeLine([]byte(strings.TrimSuffix(line.String(), "\n")))
	}
	words := []string{m.ID, string(m.Bytes())}
	first, _, _ := strings.Cut(m.ID, "-")
	// An id begins with the time in milliseconds, unless a Redis client chose it.
	if millis, err := strconv.ParseInt(first, 10, 64); err == nil && millis > 1e12 && millis < 1e13 {
		words[0] = time.UnixMilli(millis).Format("2006-01-02 15:04:05.000")
	}
	for _, name := range slices.Sorted(maps.Keys(m.Fields)) {
		words = append(words, name+"="+strconv.Quote(m.Fields[name]))
	}
	for _, pair := range m.Fields64 {
		words = append(words, fmt.Sprintf("%q", pair))
	}
	_, err := fmt.Fprintln(p.stdout, wrapped(strings.Join(words, "  "), 0))
	return err
}
