package lifetest

import (
	"io"
	"math/rand/v2"
	"net/http"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/server/offline"
)

// step is a kind of event.
type step struct {
	name   string
	weight int
	can    func(*life) bool // nil: always
	run    func(*life)
}

var steps = []step{
	{"write", 8, nil, (*life).writeRecent},
	{"write history", 5, nil, (*life).writeHistory},
	{"write late", 7, nil, (*life).writeLate},
	{"write again", 6, nil, (*life).writeAgain},
	{"delete", 5, nil, (*life).delete},
	{"export", 3, nil, (*life).export},
	{"import", 5, func(l *life) bool { return len(l.archives) > 0 }, (*life).importArchive},
	{"downsample", 10, nil, (*life).downsample},
	{"wait", 5, nil, (*life).wait},
	{"pause", 10, nil, (*life).pause},
	{"kill", 2, (*life).alone, (*life).killAndStart},
	{"reload", 8, nil, (*life).reload},
	{"restart", 7, nil, (*life).restart},
	{"undo", 5, func(l *life) bool { return len(l.model.replaced) > 0 }, (*life).undo},
	{"backup", 3, nil, (*life).backUp},
	{"restore", 3, func(l *life) bool { return len(l.backups) > 0 }, (*life).restore},
	{"join", 12, func(l *life) bool { return l.mayCluster && l.alone() }, (*life).join},
	{"change without a member", 6, (*life).clustered, (*life).changeWithoutMember},
	{"leave", 12, (*life).clustered, (*life).leave},
}

func (l *life) alone() bool     { return len(l.nodes) == 1 }
func (l *life) clustered() bool { return !l.alone() }

func (l *life) nextStep() step {
	for {
		s := pick(l.dice, steps...)
		if l.dice.IntN(12) < s.weight && (s.can == nil || s.can(l)) {
			return s
		}
	}
}

// downsample does at once what the jobs do in time. Then retention and month copies get a turn.
func (l *life) downsample() {
	l.tell("seal, downsample, and wait a minute")
	for _, n := range l.nodes {
		l.admin(n, "tsdb/seal")
		l.admin(n, "tsdb/downsample")
	}
	l.model.downsampled()
	sleep(minute + second)
}

// wait lets time pass while the nodes run. Ticking through hours takes long, so the wall clock
// of a single node gains as much in each minute as retention believes.
func (l *life) wait() {
	rounds := pick(l.dice, 1, 1, 2, 2, 5, 5, 30)
	if l.clustered() {
		l.tell("wait a minute")
		sleep(minute + second)
		return
	}
	l.tell("wait %d times 51 minutes", rounds)
	for range rounds {
		quiet()
		l.ahead.Add(50 * minute)
		sleep(minute + second)
	}
}

// pause stops all nodes for a while. A single node may come back with other settings.
func (l *life) pause() {
	most := pick(l.dice, 12*hour, 2*day, 2*day, 5*day, 5*day, 15*day, 60*day, 500*day)
	length := min(most/2+l.dice.Int64N(most/2), max(l.born+lifeMax-l.now(), hour))
	l.tell("stop for %s", duration(floor(length, minute)))
	l.stop(l.nodes...)
	l.model.age(l.now())
	sleep(length)
	if l.alone() && l.dice.chance(20) {
		l.startWith(l.otherSettings(true))
		return
	}
	l.start()
}

func (l *life) killAndStart() {
	l.tell("kill and start")
	l.kill(l.nodes[0])
	l.start()
}

func (l *life) otherSettings(restart bool) settings {
	return l.valid(func() settings {
		s := l.dice.changed(l.model.settings, l.tenants, restart)
		if l.dice.chance(30) {
			s = l.dice.changed(s, l.tenants, restart)
		}
		return s
	})
}

func (l *life) reload()  { l.change(l.anyNode(), l.otherSettings(false), false) }
func (l *life) restart() { l.change(l.anyNode(), l.otherSettings(true), true) }

func (l *life) undo() {
	l.change(l.anyNode(), l.model.replaced[len(l.model.replaced)-1].settings, false)
}

// change gives a node other settings. In a cluster it then makes them those of all.
func (l *life) change(n *node, to settings, restart bool) {
	restart = restart || to.widths != n.settings.widths
	n.settings = to
	if restart {
		l.tell("restart %s with %s", n.name, to)
		l.stop(n)
		l.start()
	} else {
		l.tell("reload %s with %s", n.name, to)
		l.must(n.running.Reload())
	}
	l.model.age(l.now())
	if l.clustered() {
		l.admin(n, "cluster/settings")
	}
	l.model.change(to, l.now())
}

// changeWithoutMember changes the cluster's settings while a member is down. After a pause that
// member starts with the old ones.
func (l *life) changeWithoutMember() {
	down := l.dice.IntN(3)
	l.tell("stop %s", l.nodes[down].name)
	l.stop(l.nodes[down])
	sleep(31 * second) // the others do not change settings before they take it for down
	l.change(l.nodes[(down+1)%3], l.reloadable(l.nodes[(down+1)%3]), false)
	l.tell("stop the others, and start all after two days")
	l.stop(l.nodes...)
	l.model.age(l.now())
	sleep(2 * day)
	l.start()
}

// reloadable returns other settings that a node takes without a restart.
func (l *life) reloadable(n *node) settings {
	return l.valid(func() settings {
		s := l.otherSettings(false)
		s.widths = n.settings.widths
		return s
	})
}

// startWith starts stopped nodes whose own settings count: a single one, or a new cluster.
func (l *life) startWith(s settings) {
	l.tell("start %d with %s", len(l.nodes), s)
	for _, n := range l.nodes {
		n.settings = s
	}
	l.start()
	l.model.change(s, l.now())
}

// settingsAfterMove are mostly those in force. Sometimes the operator forgets them.
func (l *life) settingsAfterMove() settings {
	switch l.dice.IntN(5) {
	case 0:
		return settings{time: 90 * day, months: true}
	case 1:
		return settings{time: forever, widths: l.model.settings.widths}
	}
	return l.model.settings
}

// join grows a single node into a cluster.
func (l *life) join() {
	l.tell("join two empty nodes")
	l.stop(l.nodes...)
	l.addMembers()
	l.startWith(l.model.settings)
}

func (l *life) addMembers() {
	l.nodes[0].name, l.nodes[0].address = "n1", "127.0.0.1"
	l.nodes = append(l.nodes, l.newNode(2, settings{}), l.newNode(3, settings{}))
}

// leave goes back to one node.
func (l *life) leave() {
	n := l.anyNode()
	l.tell("reset %s to be alone", n.name)
	l.catchUp(n)
	l.stop(l.nodes...)
	l.model.age(l.now())
	_, err := offline.Reset{Path: n.folder, Alone: true, Random: rand.Uint64, Agree: func(offline.Copy) error { return nil }}.Run()
	l.must(err)
	l.nodes = []*node{n}
	l.startWith(l.settingsAfterMove())
}

// catchUp returns when a node has all that was acknowledged, as every read does.
func (l *life) catchUp(n *node) {
	l.demand(n, request{tenant: l.tenants[0], method: http.MethodGet, path: "/api/v1/labels"})
}

// backedUp is a repository with one backup, and the model of that moment.
type backedUp struct {
	repository offline.Repository
	model      *model
}

var silent = offline.Console{Out: io.Discard, Progress: io.Discard}

func (l *life) backUp() {
	n := l.anyNode()
	l.tell("backup %d, of %s", len(l.backups), n.name)
	l.catchUp(n)
	repository := offline.Repository{Where: l.t.TempDir()}
	l.must(offline.Backup{
		Repository: repository, Console: silent, Path: n.folder, URL: n.url(), Client: l.client(l.tenants[0]),
		Options: backup.Options{Now: l.clock, Random: rand.Uint64},
	}.Run(l.t.Context()))
	l.backups = append(l.backups, backedUp{repository, l.model.clone()})
}

// restore replaces all nodes by a backup. It serves alone or founds a cluster.
func (l *life) restore() {
	i := l.dice.IntN(len(l.backups))
	l.tell("restore backup %d", i)
	l.stop(l.nodes...)
	l.nodes = []*node{l.newNode(1, settings{})}
	l.must(offline.Restore{
		Repository: l.backups[i].repository, Console: silent, Name: "latest", Path: l.nodes[0].folder, Random: rand.Uint64, Now: l.clock,
	}.Run(l.t.Context()))
	if l.mayCluster && l.dice.chance(50) {
		l.addMembers()
	}
	s := l.settingsAfterMove()
	l.model = l.backups[i].model.clone()
	l.startWith(s)
}
