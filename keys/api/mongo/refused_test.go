package mongo

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

// logLines takes one line with each write.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func startLogged(t *testing.T, o Options) (*testServer, logLines) {
	lines := make(logLines, 1000)
	o.Logger = slog.New(slog.NewTextHandler(lines, nil))
	return start(t, o), lines
}

func TestEachRefusedFeatureIsLoggedOnce(t *testing.T) {
	leader, lines := startLogged(t, asRouter())
	c := startFollower(leader, Options{}).dial()
	c.want("{'create': 'events', 'capped': true, 'size': 1000}", "'code':238")
	expect(t, "lines for a forwarded command", len(lines), 1)
	expect(t, "names the remedy", strings.Contains(<-lines, "expireAfterSeconds"), true)
	c = leader.dial()
	for _, row := range [][2]string{
		{"{'create': 'NAME', 'viewOn': 'c'}", "$out"},
		{"{'createIndexes': 'NAME', 'indexes': [{'name': 'NAME', 'key': {'NAME': 'text'}}]}", "a text index"},
		{"{'createIndexes': 'NAME', 'indexes': [{'name': 'NAME', 'key': {'a': '2dsphere'}}]}", "a geospatial index"},
		{"{'find': 'NAME', 'filter': {'NAME': {'$near': [0, 0]}}}", "$near"},
		{"{'find': 'NAME', 'tailable': true}", "change stream"},
		{"{'find': 'NAME', 'collation': {'locale': 'NAME'}}", "COLLATIONS"},
		{"{'delete': 'NAME', 'deletes': [{'q': {'$where': 'true'}, 'limit': 0}]}", "$where"},
		{"{'aggregate': 'NAME', 'pipeline': [{'$geoNear': {}}], 'cursor': {}}", "$geoNear"},
		{"{'insert': 'NAME', 'documents': [{}], 'writeConcern': {'w': 2}}", "majority"},
		{"{'mapReduce': 'NAME'}", "the command mapReduce"},
	} {
		c.want(strings.ReplaceAll(row[0], "NAME", "first"), "'code':")
		c.want(strings.ReplaceAll(row[0], "NAME", "second"), "'code':")
		if len(lines) != 1 {
			t.Fatalf("%s logs %d lines, want 1", row[0], len(lines))
		}
		if line := <-lines; !strings.Contains(line, row[1]) || !strings.Contains(line, "collection=test.first") {
			t.Errorf("%s logs %s, want the collection and %s", row[0], line, row[1])
		}
	}
}

func TestLogOfRefusalsIsQuietAndBounded(t *testing.T) {
	s, lines := startLogged(t, Options{Users: &scopedUsers{}})
	s.dial().want("{'mapReduce': 'c'}", "'code':59")
	c := s.logIn("both")
	c.want("{'atlasVersion': 1}", "'code':59")
	c.want("{'insert': 'c', 'documents': [{'_id': 1}, {'_id': 1}]}", "'code':11000")
	expect(t, "lines for a guest, a probe and an ordinary error", len(lines), 0)
	for i := range 2 * featuresMax {
		c.want(object("find", "c", fmt.Sprint("field", i), 1), "'code':40415")
	}
	expect(t, "lines, with the one about the limit", len(lines), featuresMax+1)
	c.want("{'create': 'events', 'capped': true}", "'code':238")
	expect(t, "lines after another code", len(lines), featuresMax+2)
}
