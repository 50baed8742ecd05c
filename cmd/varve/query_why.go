package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/terminal"
)

// whyTimeout bounds the wait for an explanation, since the result is already printed.
const whyTimeout = 5 * time.Second

// upAdvice is for the first query of many people. The node stores no up of itself.
const upAdvice = "up has a series for each scraped target. The node's own metrics have the job varve: try varve query varve_build_info"

// finding is a reason for an empty result.
type finding struct {
	Text        string
	Corrections []struct {
		Text, Query string
		Start, End  float64 // Unix seconds, if the correction moves the time
	}
}

// sayWhyEmpty prints the server's reasons for an empty result.
func (c *questioner) sayWhyEmpty(ctx context.Context, client *terminal.Client, q terminal.Question) {
	if !c.why {
		return
	}
	say := func(text string) { fmt.Fprintln(c.stderr, wrapped("varve: "+text, c.screen.Columns)) }
	for _, f := range askWhy(ctx, client, q) {
		say(f.Text)
		for _, fix := range f.Corrections {
			try := "varve query " + terminal.ShellWord(fix.Query)
			switch {
			case fix.Start != 0:
				try += fmt.Sprintf(" --start=%.3f --end=%.3f", fix.Start, fix.End)
			case fix.End != 0:
				try += fmt.Sprintf(" --time=%.3f", fix.End)
			case c.start != "":
				try += " --start=" + q.Start.Format(time.RFC3339) + " --end=" + q.End.Format(time.RFC3339)
			case c.at != "now":
				try += " --time=" + q.End.Format(time.RFC3339)
			}
			say(fix.Text + ":")
			fmt.Fprintln(c.stderr, "  "+terminal.Text(try))
		}
	}
	if strings.TrimSpace(q.Query) == "up" {
		say(upAdvice)
	}
}

// askWhy returns nothing if the server cannot tell, as an older one or a Prometheus cannot.
func askWhy(ctx context.Context, client *terminal.Client, q terminal.Question) []finding {
	ctx, cancel := context.WithTimeout(ctx, whyTimeout)
	defer cancel()
	reply, err := client.Send(ctx, "query_why", q)
	if err != nil {
		return nil
	}
	defer reply.Body.Close()
	var answer struct{ Data struct{ Findings []finding } }
	if reply.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(reply.Body, 1<<20)).Decode(&answer) != nil {
		return nil
	}
	return answer.Data.Findings
}
