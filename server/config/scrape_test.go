package config

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

const sectionsFile = `# the file of a small site
storage:
  path: /x
global:
  external_labels: {region: eu}
scrape_configs: # what to fetch
- job_name: node
  static_configs: [{targets: [h1:9100]}]
  basic_auth: {username: u, password: hidden-1}
log.level: warn
write_relabel_configs:
- {source_labels: [__name__], regex: go_.*, action: drop}
`

func TestSectionsOfTheFile(t *testing.T) {
	c, err := load(sectionsFile, nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	if c.Storage.Path != "/x" || c.Log.Level.String() != "WARN" {
		t.Errorf("%v", c.Values())
	}
	text := c.YAML()
	for _, want := range []string{"job_name: node", "password: <secret>", "region: eu", "regex: go_.*", "body_size_limit: 128MiB", "    path: /x"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
	if strings.Contains(text, "hidden-1") {
		t.Error("a password is shown")
	}
	again, err := load(text, nil, "--config.file=varve.yml")
	if err != nil || again.YAML() != text {
		t.Errorf("what is shown says something else: %v\n%s", err, again.YAML())
	}
	if strings.Contains(Defaults().YAML(), "scrape_configs") {
		t.Error("a node that is told nothing scrapes")
	}
	flow, err := load(`{storage: {path: /x}, scrape_configs: [{job_name: a}], log.level: warn}`, nil, "--config.file=varve.yml")
	if err != nil || !strings.Contains(flow.YAML(), "job_name: a") || flow.Storage.Path != "/x" {
		t.Errorf("keys on one line: %v\n%s", err, flow.YAML())
	}
}

func TestErrorsOfSectionsNameTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"storage: {path: /x}\nscrape_configs:\n- job_name: a\n  scrape_intervall: 5s\n": `varve.yml:4: unknown field "scrape_intervall"`,
		"scrape_configs:\n- job_name: a\n- job_name: a\n":                               `varve.yml: found multiple scrape configs with job name "a"`,
		"log.level: warn\nglobal:\n  scrape_interval: x\n":                              `varve.yml: not a valid duration string: "x"`,
		"log.level: warn\nwrite_relabel_configs:\n- {action: drop, regx: x}\n":          `varve.yml:3: unknown field "regx"`,
		"write_relabel_configs:\n- {action: hashmod, target_label: x}\n":                "varve.yml: write_relabel_configs: rule 1: relabel configuration for hashmod requires non-zero modulus",
		"scrape_config: []\n":                             `varve.yml:1: unknown setting "scrape_config"`,
		"scrape_configs: 5\n":                             "varve.yml:1: cannot unmarshal !!int",
		"scrape_configs:\n- job_name: a\n  job_name: b\n": "varve.yml:3:",
	} {
		_, err := load(text, nil, "--config.file=varve.yml")
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s\n got %v\nwant %s", text, err, want)
		}
	}
}

// TestAFileIsReadHoweverItWasSaved has the same settings as editors, chats and wikis
// leave them.
func TestAFileIsReadHoweverItWasSaved(t *testing.T) {
	const clean = `storage:
  memory: 512MiB
# scraping, see the wiki
global:
  scrape_interval: 30s
scrape_configs:
  - job_name: first
    metric_relabel_configs: &drop
      - {regex: "secret_.*", source_labels: [__name__], action: drop}
    static_configs: [{targets: ["127.0.0.1:9100"]}]
`
	c, err := load(clean, nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	want := c.YAML()
	for _, part := range []string{"memory: 512MiB", "scrape_interval: 30s", "job_name: first", "regex: secret_.*"} {
		if !strings.Contains(want, part) {
			t.Fatalf("%q is missing in\n%s", part, want)
		}
	}
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(clean)
	if err != nil {
		t.Fatal(err)
	}
	ends := func(with string) string { return strings.ReplaceAll(clean, "\n", with) }
	for name, text := range map[string]string{
		"byte-order mark": "\xef\xbb\xbf" + clean, "UTF-16": wide, "no last line feed": strings.TrimSuffix(clean, "\n"),
		"CR": ends("\r"), "CR LF": ends("\r\n"), "CR CR LF": ends("\r\r\n"), "spaces at the ends": ends("  \n"),
		"line separator": strings.Replace(clean, "wiki\n", "wiki\u2028\n", 1), "separators alone": ends("\u2028"),
		"next line": ends("\u0085\r\n"), "paragraphs": ends("\u2029\n"),
	} {
		c, err := load(text, nil, "--config.file=varve.yml")
		if err != nil || c.YAML() != want {
			t.Errorf("%s: %v\n%s", name, err, c.YAML())
		}
	}
}

func TestAnchorsWorkAcrossSections(t *testing.T) {
	c, err := load(`scrape_configs:
  - job_name: a
    metric_relabel_configs: &drop
      - {regex: "secret_.*", source_labels: [__name__], action: drop}
    static_configs: [{targets: ["127.0.0.1:9100"]}]
write_relabel_configs: *drop
storage: {memory: &size 512MiB}
query.cache-bytes: *size
`, nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	if text := c.Scrape.Relabel.YAML(); !strings.Contains(text, "regex: secret_.*") || c.Query.CacheBytes.Bytes != 512<<20 {
		t.Errorf("%s\n%v", text, c.Query.CacheBytes)
	}
}

func TestWhatLooksLikeYAMLIsNamed(t *testing.T) {
	bomb := "a: &a [" + strings.Repeat("x", 10_000) + "]\n"
	for c := 'b'; c < 'l'; c++ {
		bomb += strings.ReplaceAll("X: &X [P,P,P,P,P,P,P,P,P,P]\n", "P", "*"+string(c-1))
		bomb = strings.ReplaceAll(bomb, "X", string(c))
	}
	for text, want := range map[string]string{
		"storage:\n\tmemory: 512MiB\n":                "varve.yml:2: the line is indented with a tab: use spaces",
		"storage:\n  memory: 1GiB\n  path:\u00a0/x\n": "varve.yml:3: the line has a non-breaking space",
		"storage:\n  path: “/x”\n":                    "varve.yml:2: “/x” is in quotation marks of a word processor",
		"global:\n  external_labels: {a: ‘b’}\n":      "varve.yml:2: ‘b’ is in quotation marks",
		"storage: &x\n  path: *x\n":                   "varve.yml:2: it is nested more than 100 deep",
		"storage:\n  memory: 1GiB\nretention.time:\u00a030d\nglobal:\n  scrape_interval: 30s\n": "varve.yml:3: the line has a non-breaking space",
		"a: 1\nglobal:\n  external_labels: {site: K\xf6ln}\n":                                   "varve.yml:3: the text is not in UTF-8",
		"```yaml\na: 1\n": "varve.yml:1: the line is a Markdown code fence",
		bomb:              "MiB with what its aliases name",
		"# a\r\r\n# b\r\r\nscrape_configs:\r\r\n- jobname: a": `varve.yml:4: unknown field "jobname"`,
	} {
		_, err := load(text, nil, "--config.file=varve.yml")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80q\n got %v\nwant %s", text, err, want)
		}
	}
}
