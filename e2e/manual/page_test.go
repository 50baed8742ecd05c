package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

// step is a command with what it prints, or a file to write.
type step struct {
	line    int
	file    string // the name under which text is saved; empty for a command
	text    string
	want    []string // lines, in which "..." stands for any text
	script  bool     // it must succeed, and the page does not show what it prints
	repeats bool     // until it prints what the page shows
}

var (
	marker = regexp.MustCompile(`^<!-- (repeat|needs: (kubernetes|docker|package|cloud|clone)) -->$`)
	// fileName is the first line of a block that the reader saves.
	fileName = regexp.MustCompile(`^# ([\w-]+\.\w+)$`)
	// typed is how a command begins.
	typed    = regexp.MustCompile(`^(\$ |(bin/)?varve |curl |redis-cli )`)
	document = regexp.MustCompile(`<<-?\s*'?(\w+)'?`)
)

// guides returns the pages whose examples run.
func guides(t *testing.T) []string {
	t.Helper()
	pages, err := filepath.Glob(root + "/docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	return append(slices.DeleteFunc(pages, func(page string) bool {
		return filepath.Base(filepath.Dir(page)) == "internals" || filepath.Base(page) == "BENCHMARKS.md"
	}), root+"/README.md")
}

// parse returns the steps of a page, and how many blocks need what a test does not have.
func parse(page string) (steps []step, skipped int, err error) {
	lines := strings.Split(page, "\n")
	for i := 0; i < len(lines); i++ {
		indent, language, opens := strings.Cut(lines[i], "```")
		if !opens || strings.TrimSpace(indent) != "" {
			continue
		}
		length := slices.Index(lines[i+1:], indent+"```")
		if length < 1 {
			return nil, 0, fmt.Errorf("line %d: the block is empty or has no end", i+1)
		}
		var body []string
		for _, line := range lines[i+1 : i+1+length] {
			body = append(body, strings.TrimPrefix(line, indent))
		}
		mark := strings.TrimSpace(lines[max(i-1, 0)])
		switch {
		case strings.HasPrefix(mark, "<!--") && !marker.MatchString(mark):
			return nil, 0, fmt.Errorf("line %d: the mark %s is not known", i, mark)
		case strings.HasPrefix(mark, "<!-- needs"):
			skipped++
		default:
			more, err := parseBlock(language, body, i+2, mark == "<!-- repeat -->")
			if err != nil {
				return nil, 0, fmt.Errorf("line %d: %w", i+1, err)
			}
			steps = append(steps, more...)
		}
		i += length + 1
	}
	return steps, skipped, nil
}

// parseBlock returns the steps of the block whose body begins at a line.
func parseBlock(language string, body []string, line int, repeats bool) ([]step, error) {
	text := strings.Join(body, "\n") + "\n"
	name := fileName.FindStringSubmatch(body[0])
	switch {
	case language == "console" && !strings.HasPrefix(body[0], "$ "):
		return nil, fmt.Errorf("the block begins with %q, not with a command", body[0])
	case language == "console":
		return parseConsole(body, line, repeats), nil
	case name != nil:
		return []step{{line: line, file: name[1], text: text}}, nil
	case language == "sh":
		return []step{{line: line, text: text, script: true, repeats: repeats}}, nil
	case language == "" || language == "bash" || language == "shell" || slices.ContainsFunc(body, typed.MatchString):
		return nil, fmt.Errorf("a block of %q does not run: use console or sh for commands, and name the language of others", language)
	}
	return nil, nil
}

// parseConsole cuts a transcript into commands and what they print.
func parseConsole(body []string, line int, repeats bool) []step {
	var steps []step
	for i := 0; i < len(body); i++ {
		command, ok := strings.CutPrefix(body[i], "$ ")
		if !ok {
			last := &steps[len(steps)-1]
			last.want = append(last.want, body[i])
			continue
		}
		first := i
		for i+1 < len(body) && continues(command) {
			i++
			command += "\n" + body[i]
		}
		steps = append(steps, step{line: line + first, text: command + "\n", repeats: repeats})
	}
	return steps
}

// continues reports whether a shell would ask for another line.
func continues(command string) bool {
	if m := document.FindStringSubmatch(command); m != nil && !strings.Contains(command, "<<<") {
		return !strings.HasSuffix(command, "\n"+m[1])
	}
	var quote byte
	for i := 0; i < len(command); i++ {
		c := command[i]
		switch {
		case c == '\\' && quote != '\'':
			i++
		case c == quote:
			quote = 0
		case quote == 0 && c == '#' && i > 0 && command[i-1] == ' ':
			return false
		case quote == 0 && (c == '\'' || c == '"'):
			quote = c
		}
	}
	return quote != 0 || strings.HasSuffix(command, `\`) || strings.HasSuffix(command, "|")
}

var blanks = regexp.MustCompile(`[ \t\r]+`)

// shows reports whether got is what the page shows. The width of columns does not count.
func shows(want []string, got string) bool {
	var pattern strings.Builder
	for _, line := range tidy(strings.Join(want, "\n")) {
		if line == "..." {
			pattern.WriteString(`(.*\n)*`)
			continue
		}
		pattern.WriteString(strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, ".*") + `\n`)
	}
	return regexp.MustCompile(`^` + pattern.String() + `$`).MatchString(strings.Join(append(tidy(got), ""), "\n"))
}

// tidy returns the lines that are not empty, with single blanks.
func tidy(text string) []string {
	var lines []string
	for line := range strings.Lines(blanks.ReplaceAllString(text, " ")) {
		if strings.TrimSpace(line) != "" {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

func TestShows(t *testing.T) {
	for _, c := range []struct {
		want, got string
		same      bool
	}{
		{"", "", true},
		{"", "a", false},
		{"a", "", false},
		{"a  b", "a\tb\r\n\n", true},
		{"a", "a\nb", false},
		{"b", "a\nb", false},
		{`{"at":...,"n":1}`, `{"at":17,"n":1}`, true},
		{`{"at":...,"n":1}`, `{"at":17,"n":2}`, false},
		{"a...", "a\nb", false},
		{"a\n...\nd", "a\nb\nc\nd", true},
		{"a.c", "abc", false},
	} {
		if got := shows(strings.Split(c.want, "\n"), c.got); got != c.same {
			t.Errorf("%q shows %q: %v", c.want, c.got, got)
		}
	}
}

func TestParse(t *testing.T) {
	page := strings.ReplaceAll("~~~console\n$ a \\\n  b\n1\n$ c 'd\ne' # it's\n$ cat <<EOF\n$ f\nEOF\n2\n~~~\n"+
		"<!-- needs: docker -->\n~~~sh\ng\n~~~\n  <!-- repeat -->\n  ~~~sh\n  h\n  ~~~\n~~~yaml\n# i.yml\n~~~\n~~~json\n{}\n~~~\n", "~", "`")
	want := []step{
		{line: 2, text: "a \\\n  b\n", want: []string{"1"}},
		{line: 5, text: "c 'd\ne' # it's\n"},
		{line: 7, text: "cat <<EOF\n$ f\nEOF\n", want: []string{"2"}},
		{line: 18, text: "h\n", script: true, repeats: true},
		{line: 21, file: "i.yml", text: "# i.yml\n"},
	}
	steps, skipped, err := parse(page)
	if err != nil || skipped != 1 || fmt.Sprint(steps) != fmt.Sprint(want) {
		t.Errorf("got %+v, %d skipped, %v", steps, skipped, err)
	}
	for _, bad := range []string{"```\na\n```", "```text\ncurl a\n```", "<!-- needs: time -->\n```sh\na\n```", "```console\na\n```", "```sh\na"} {
		if _, _, err := parse(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// TestTheReadmeIsShort keeps it to what a new user needs.
func TestTheReadmeIsShort(t *testing.T) {
	const bytesMax = 5_000
	info, err := os.Stat("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() > bytesMax {
		t.Errorf("the README has %d bytes, the limit is %d", info.Size(), bytesMax)
	}
}
