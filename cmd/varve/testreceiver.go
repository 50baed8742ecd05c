package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/transfer/keys"
)

// testReceiver is varve status --test-receiver. It has the server send a test notification, and prints
// the result of each integration. It returns errProblem unless all of them have delivered it.
func (p *program) testReceiver(ctx context.Context, c *keys.Client, name string, asJSON bool) error {
	var answer struct{ Data json.RawMessage }
	var result struct {
		Integrations []struct{ Name, Error string }
	}
	err := c.Call(ctx, http.MethodPost, "/api/v1/deliveries/test?receiver="+url.QueryEscape(name), nil, &answer)
	if err == nil {
		err = json.Unmarshal(answer.Data, &result)
	}
	if err != nil {
		return fmt.Errorf("test the receiver: %w", err)
	}
	var table readable.Table
	var problem error
	if len(result.Integrations) == 0 {
		problem = fmt.Errorf("%w: the receiver %q has no integration, so it notifies nobody", errProblem, name)
	}
	for _, i := range result.Integrations {
		if i.Error == "" {
			table.Add(i.Name, "ok", "The test notification was delivered.")
		} else {
			table.Add(i.Name, "PROBLEM", "The test notification failed: "+i.Error+".")
			problem = fmt.Errorf("%w: the test of the receiver %q failed", errProblem, name)
		}
	}
	if asJSON {
		err = writeJSON(p.stdout, answer.Data)
	} else {
		err = table.Write(p.stdout, p.columns())
	}
	if err != nil {
		return err
	}
	return problem
}
