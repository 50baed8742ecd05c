package main

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file opens the levels of the dashboard Kubernetes as a browser does. A test of the web UI keeps the file of its queries current.

const kubernetesQueries = "../../web/ui/test/kubernetes.json.gz"

// kubernetesPage is a level of that dashboard with a range.
type kubernetesPage struct {
	level string
	span  time.Duration
}

// step returns the step that the page has in a window of 1,600 pixels.
func (p kubernetesPage) step() time.Duration {
	switch {
	case p.span > day:
		return 30 * minute
	case p.span > hour:
		return 5 * minute
	case p.level == "cluster" || p.level == "node":
		return minute
	}
	return tick
}

// pageQueries are the queries of all levels, by names such as "cluster: Memory graph: used". The first of each name is
// that for series of cAdvisor with the label node.
type pageQueries map[string][]string

func readPageQueries() (queries pageQueries, err error) {
	file, err := os.Open(kubernetesQueries)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	text, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	err = json.NewDecoder(text).Decode(&queries)
	return queries, err
}

// questions returns the requests of a page's menus, or those of its panels. pods has the values of each menu of pods.
func (all pageQueries) questions(p kubernetesPage, ofMenus bool, pods map[string][]string) (questions []question) {
	seconds := func(d time.Duration) string { return fmt.Sprint(int(d.Seconds()), "s") }
	fill := strings.NewReplacer(
		"$__range_s", fmt.Sprint(int(p.span.Seconds())), "$__range", seconds(p.span), "$__interval", seconds(p.step()),
		"$__window", seconds(max(p.step(), 5*minute)), "$__auto_30_600", seconds(max(p.span/30, 10*minute)),
		"${pods:pipe}", strings.Join(pods["node: menu pods"], "|"), "${current:pipe}", strings.Join(pods["node: menu current"], "|"),
		"$cluster", "", "$namespace", "team-0", "$workload", "app-1", "$node", "node-0",
	)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !strings.HasPrefix(name, p.level+": ") || strings.Contains(name, ": menu ") != ofMenus {
			continue
		}
		q := question{title: name, kind: instantQuery, query: fill.Replace(all[name][0])}
		if strings.Contains(name, " graph: ") || strings.HasSuffix(name, ": rollouts") {
			q.kind, q.span, q.step = rangeQuery, p.span, p.step()
		}
		questions = append(questions, q)
	}
	return questions
}

// lookups returns the requests with which a page finds its clusters, and the labels of cAdvisor.
func (p kubernetesPage) lookups() []question {
	values := func(label, selector string, span time.Duration) question {
		return question{title: "values of " + label, kind: labelValues, label: label, query: selector, span: span}
	}
	const memory = `container_memory_working_set_bytes{cluster="", pod!="", `
	return []question{
		values("cluster", "kube_pod_owner", max(p.span, day)), values("__name__", `kube_pod_owner{cluster=""}`, max(p.span, day)),
		values("__name__", memory+`container!=""}`, p.span), values("__name__", memory+`node=""}`, p.span),
		values("cluster", "kube_pod_owner", p.span),
	}
}

// visitor is a browser with some connections. Its requests may use the server's caches.
type visitor struct {
	queries     pageQueries
	connections []*running
}

func (s *running) newVisitor(queries pageQueries, connections int) visitor {
	v := visitor{queries: queries}
	for range connections {
		c := &running{server: s.server, process: s.process}
		c.params = nil
		v.connections = append(v.connections, c)
	}
	return v
}

// open sends the requests of a page whose range ends at a time.
func (v visitor) open(ctx context.Context, p kubernetesPage, at time.Time) error {
	if err := v.send(ctx, p.lookups(), at); err != nil {
		return err
	}
	pods := map[string][]string{}
	for _, menu := range v.queries.questions(p, true, nil) {
		var reply struct {
			Data struct {
				Result []struct{ Metric struct{ Pod string } }
			}
		}
		c := v.connections[0]
		if _, err := c.ask(ctx, menu, at); err != nil {
			return fmt.Errorf("%s: %w", menu.title, err)
		}
		if err := json.Unmarshal(c.client.reply.Body(), &reply); err != nil {
			return err
		}
		for _, s := range reply.Data.Result {
			pods[menu.title] = append(pods[menu.title], s.Metric.Pod)
		}
		slices.Sort(pods[menu.title])
	}
	return v.send(ctx, v.queries.questions(p, false, pods), at)
}

// send spreads requests over the connections. A graph ends at a whole step.
func (v visitor) send(ctx context.Context, questions []question, at time.Time) error {
	next, errs := make(chan int, len(questions)), make([]error, len(questions))
	for i := range questions {
		next <- i
	}
	close(next)
	var group sync.WaitGroup
	for _, c := range v.connections {
		group.Go(func() {
			for i := range next {
				q := questions[i]
				_, err := c.ask(ctx, q, at.Truncate(q.step))
				// An empty graph would cost little, and pass for speed.
				if err == nil && strings.HasSuffix(q.title, "graph: used") && !strings.Contains(string(c.client.reply.Body()), `"values"`) {
					err = errors.New("there is no data")
				}
				if err != nil {
					errs[i] = fmt.Errorf("%s: %w", q.title, err)
				}
			}
		})
	}
	group.Wait()
	return errors.Join(errs...)
}
