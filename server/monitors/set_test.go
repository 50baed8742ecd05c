package monitors

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/ingest/scrape"
)

func TestAChangeTouchesOnlyItsObject(t *testing.T) {
	n := newNode(t)
	n.api.Put(monitor("a", "/1", "/2"))
	n.api.Put(monitor("b", "/b"))
	n.api.Put(rule("r", "up"))
	n.start()
	n.expect("prometheusRule/shop/r=up serviceMonitor/shop/a/0=/1 serviceMonitor/shop/a/1=/2 serviceMonitor/shop/b/0=/b")
	n.takeChanges()

	withStatus := monitor("b", "/b")
	withStatus.Fields += `,"status":{"bindings":[]}`
	n.api.Put(withStatus)
	n.api.Put(monitor("a", "/3"))
	n.expect("prometheusRule/shop/r=up serviceMonitor/shop/a/0=/3 serviceMonitor/shop/b/0=/b")
	if changes := n.takeChanges(); !slices.Equal(changes, []string{"serviceMonitor/shop/a/0", "serviceMonitor/shop/a/1"}) {
		t.Errorf("the changes are %v", changes)
	}

	n.api.Delete(monitor("a"))
	n.api.Delete(rule("r", ""))
	n.expect("serviceMonitor/shop/b/0=/b")
}

func TestARefusedObjectKeepsItsLastGoodVersionThroughARestart(t *testing.T) {
	const good = "prometheusRule/shop/r=up > 1 serviceMonitor/shop/a/0=/1 serviceMonitor/shop/a/1=/2"
	n := newNode(t)
	n.api.Put(monitor("a", "/1", "/2"))
	n.api.Put(rule("r", "up > 1"))
	n.start()
	n.expect(good)

	n.api.Put(monitor("a", "/changed", "/2"+unsupported))
	n.api.Put(monitor("new", "/"+unsupported))
	n.api.Put(rule("r", "up >"))
	n.expect(good, "refused:a refused:new refused:r")
	objects := n.Report().Objects
	if a := objects[0]; !strings.Contains(a.Refusal, "proxyUrl") || !a.LastGoodInUse || objects[1].LastGoodInUse {
		t.Errorf("the report is %+v", objects)
	}
	if r := objects[2].Refusal; !strings.HasPrefix(r, `group "g", rule 1`) || n.Failures(scrape.CauseJob) != 2 {
		t.Errorf("the rule's refusal is %q, and %d monitors count as failed", r, n.Failures(scrape.CauseJob))
	}

	n.open()
	if got := n.state(); got != good || n.rulesAreListed() {
		t.Errorf("without the API server the state is %q, and listed is %v", got, n.rulesAreListed())
	}
	n.api.Delete(monitor("new"))
	n.start()
	n.expect(good, "refused:a refused:r")

	n.api.Put(monitor("a", "/1", "/2"))
	n.expect(good, "refused:r")
}

func TestAStartJudgesStoredObjectsByThePresentSettings(t *testing.T) {
	n := newNode(t)
	wide, old := monitor("wide", "/"), monitor("old", "/")
	wide.Fields = strings.Replace(wide.Fields, `"endpoints"`, `"namespaceSelector":{"any":true},"endpoints"`, 1)
	n.options.Trusted = []string{"shop"}
	n.api.Put(wide)
	n.api.Put(old)
	n.api.Put(monitor("deleted", "/"))
	n.start()
	n.expect("serviceMonitor/shop/deleted/0=/ serviceMonitor/shop/old/0=/ serviceMonitor/shop/wide/0=/")
	old.Labels = map[string]string{"stack": "old"}
	n.api.Put(old)
	n.api.Put(monitor("kept", "/"))
	n.await("the last object", func() bool { return strings.Contains(n.state(), "kept") })

	n.options.Trusted = nil
	n.options.Selector = "stack!=old"
	n.options.Selects = func(labels map[string]string) bool { return labels["stack"] != "old" }
	n.open()
	n.expect("serviceMonitor/shop/deleted/0=/ serviceMonitor/shop/kept/0=/ refused:wide")
	n.api.Delete(monitor("deleted"))
	n.start()
	n.expect("serviceMonitor/shop/kept/0=/ refused:wide")
	n.stop()
	if files, err := os.ReadDir(n.options.Folder); len(files) != 1 {
		t.Errorf("the files are %v (%v)", files, err)
	}
}

func TestTheObjectsInForceKeepTheRoomOfTheirNamespace(t *testing.T) {
	n := newNode(t)
	has := func(text string) func() bool { return func() bool { return strings.Contains(n.state(), text) } }
	n.api.Put(monitor("large", slices.Repeat([]string{"/"}, 99)...))
	n.start()
	n.await("the large monitor", has("large/98"))
	elsewhere := monitor("a", "/1", "/2")
	elsewhere.Namespace = "mail"
	n.api.Put(monitor("a", "/1", "/2"))
	n.api.Put(elsewhere)
	n.await("another namespace", has("mail/a/1"))
	if state := n.state(); !strings.HasSuffix(state, "large/98=/ refused:a") || strings.Contains(state, "shop/a") {
		t.Fatalf("the state is %q", state)
	}
	n.api.Put(monitor("large", "/"))
	n.expect("serviceMonitor/mail/a/0=/1 serviceMonitor/mail/a/1=/2 serviceMonitor/shop/a/0=/1 serviceMonitor/shop/a/1=/2 serviceMonitor/shop/large/0=/")
}

func TestAJobOfTheFileKeepsItsName(t *testing.T) {
	n := newNode(t)
	n.api.Put(monitor("a", "/1", "/2"))
	n.start()
	const both = "serviceMonitor/shop/a/0=/1 serviceMonitor/shop/a/1=/2"
	n.expect(both)
	n.Reload(Settings{FileJobs: []string{"serviceMonitor/shop/a/1"}})
	n.expect("refused:a")
	n.Reload(Settings{})
	n.expect(both)
}

func TestAFolderThatCannotBeWrittenCostsNoObject(t *testing.T) {
	n := newNode(t)
	n.options.Folder = filepath.Join(n.options.Folder, "monitors")
	if err := os.WriteFile(n.options.Folder, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n.api.Put(monitor("a", "/"))
	n.start()
	n.expect("serviceMonitor/shop/a/0=/")
	if err := os.Remove(n.options.Folder); err != nil {
		t.Fatal(err)
	}
	n.await("the file", func() bool {
		files, _ := filepath.Glob(filepath.Join(n.options.Folder, "*.json"))
		return len(files) == 1
	})
}

func TestADamagedFileCostsOnlyItselfAndOthersFilesStay(t *testing.T) {
	n := newNode(t)
	n.api.Put(monitor("a", "/"))
	n.api.Put(monitor("b", "/"))
	n.start()
	n.expect("serviceMonitor/shop/a/0=/ serviceMonitor/shop/b/0=/")
	n.stop()
	foreign := filepath.Join(n.options.Folder, "notes.json")
	for _, path := range []string{folder(n.options.Folder).path(objectID{"ServiceMonitor", "shop", "a"}), foreign} {
		if err := os.WriteFile(path, []byte(`{"kind":`), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n.open()
	n.expect("serviceMonitor/shop/b/0=/")
	err := Forget(n.options.Folder)
	if left, _ := filepath.Glob(filepath.Join(n.options.Folder, "*")); err != nil || !slices.Equal(left, []string{foreign}) {
		t.Errorf("the files are %v (%v)", left, err)
	}
}
