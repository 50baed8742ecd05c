package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/bubble"
)

// volume is what a data directory tells a job. A copy of it is a snapshot.
type volume struct {
	lineage    Lineage
	remembered []byte
	ran        time.Time
}

// machine is a single node with backup.keep=2, and its repository.
type machine struct {
	volume
	*memory
	t    *testing.T
	job  *Job
	skew time.Duration
	late gap.LateWrites
	gaps []gap.Gap

	atManifest func() // runs when a manifest is stored
	unreadable bool   // no manifest can be read
	gapsErr    error
}

// onMachine runs a story on a node that has made one backup.
func onMachine(t *testing.T, story func(*machine)) {
	bubble.Test(t, func(t *testing.T) {
		m := &machine{t: t, memory: newMemory(), atManifest: func() {}}
		m.volume = volume{lineage: Lineage{StoreID: StoreID{Source: "node-1"}, Born: time.Now()}, ran: time.UnixMilli(gap.Earliest)}
		m.start()
		m.backUp()
		story(m)
	})
}

func (m *machine) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if strings.HasPrefix(name, backupsPrefix) {
		defer m.atManifest()
	}
	return m.memory.Put(ctx, name, content, size)
}

func (m *machine) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if m.unreadable && strings.HasPrefix(name, backupsPrefix) {
		return nil, ErrArchived
	}
	return m.memory.Get(ctx, name)
}

func (m *machine) now() time.Time { return time.Now().Add(m.skew) }

func (m *machine) stop() { m.ran = m.now() }

// start also takes the first look. Without a stop before it, the node was killed.
func (m *machine) start() {
	time.Sleep(time.Hour)
	m.job = NewJob(JobOptions{
		Open: func() (Repository, func() error, error) { return m, func() error { return nil }, nil },
		Keep: 2, Source: m.lineage.Source, Lineage: m.lineage, Ran: m.ran,
		Now: m.now, Random: func() uint64 { return 1 }, Log: slog.New(slog.DiscardHandler),
		Remembered: m.remembered, Remember: func(text []byte) error { m.remembered = text; return nil },
		Lose: func(g gap.Gap) { m.gaps = append(m.gaps, g) }, SyncGaps: func(context.Context) error { return m.gapsErr },
	})
	if err := m.job.watch(m.t.Context()); (err != nil) != m.denied.Load() {
		m.t.Fatalf("the first look: %v", err)
	}
}

func (m *machine) text(of any) string {
	text, err := json.Marshal(of)
	if err != nil {
		m.t.Fatal(err)
	}
	return string(text)
}

func (m *machine) take(context.Context) (Snapshot, error) {
	files := map[string]string{"table": time.Now().String(), aboutFile: m.text(About{Store: m.lineage}), lateFile: m.text(m.late)}
	return Snapshot{Files: folderOf(files), Remove: func() error { return nil }}, nil
}

func (m *machine) backUp() string {
	time.Sleep(2 * orphanAge)
	result, err := m.job.Backup(m.t.Context(), m.take)
	if err != nil {
		m.t.Fatal(err)
	}
	return result.Name
}

// rollBack loses a run, and returns the backup of that run.
func (m *machine) rollBack() string {
	snapshot := m.volume
	m.start()
	name := m.backUp()
	m.volume = snapshot
	return name
}

// asOfRelease6 leaves what release 0.6.0 remembers.
func (m *machine) asOfRelease6() {
	m.remembered = []byte(m.text(loss{Seen: decodeLoss(m.remembered).Seen}))
}

// wantSpared demands that three more backups leave two, and the spared ones whole.
func (m *machine) wantSpared(spared ...string) {
	m.t.Helper()
	m.backUp()
	want := append(spared, m.backUp(), m.backUp())
	entries, err := Survey(m.t.Context(), m)
	same := slices.EqualFunc(entries, want, func(e Entry, name string) bool { return e.Name == name && e.Broken == "" })
	if err != nil || !same {
		m.t.Errorf("the repository has %+v (%v), want %v", entries, err, want)
	}
}

func TestARolledBackVolumeListsAGapAndSparesItsBackup(t *testing.T) {
	for name, meanwhile := range map[string]func(*machine){
		"nothing else":               func(*machine) {},
		"the snapshot is of 0.6.0":   (*machine).asOfRelease6,
		"the clock is set back, too": func(m *machine) { m.skew = -5 * time.Hour },
		"a run cannot list the repository": func(m *machine) {
			m.denied.Store(true)
			m.start()
			m.stop()
			m.denied.Store(false)
		},
		"a run cannot read the manifest": func(m *machine) {
			m.unreadable = true
			m.start()
			m.stop()
			m.unreadable = false
		},
		"a run cannot store the gap": func(m *machine) {
			m.gapsErr = errors.New("the disk is full")
			m.start()
			m.stop()
			m.gaps, m.gapsErr = nil, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(m *machine) {
				m.stop()
				from, own := m.ran, m.job.Status().Last.Name
				lost := m.rollBack()
				until := m.now().Add(-time.Second)
				meanwhile(m)
				m.start()
				if last := m.job.Status().Last; last == nil || last.Name != own {
					m.t.Errorf("the status shows %+v as the last backup, want %s", last, own)
				}
				m.wantSpared(lost)
				m.start()
				m.wantSpared(lost)
				if len(m.gaps) != 1 || !strings.Contains(m.gaps[0].Advice, lost) {
					m.t.Fatalf("want one gap that names %s, got %+v", lost, m.gaps)
				}
				g := m.gaps[0]
				if early := from.Sub(time.UnixMilli(g.Min)); early < 0 || early > 2*lagMax || g.Max < until.UnixMilli() {
					m.t.Errorf("the gap is %+v, want %v to %v", g, from, until)
				}
			})
		})
	}
}

func TestTheGapOfARollbackCoversOnlyLostImports(t *testing.T) {
	onMachine(t, func(m *machine) {
		time.Sleep(time.Hour)
		m.stop()
		m.late = gap.LateWrites{{At: m.ran.UnixMilli() - 1, Oldest: 1000}, {At: m.ran.UnixMilli() + 1, Oldest: 2000}}
		m.rollBack()
		m.start()
		if len(m.gaps) != 1 || m.gaps[0].Min != 2000 {
			m.t.Errorf("the gaps are %+v", m.gaps)
		}
	})
}

func TestEachRollbackSparesItsBackup(t *testing.T) {
	onMachine(t, func(m *machine) {
		first := m.rollBack()
		m.start()
		second := m.rollBack()
		m.start()
		m.wantSpared(first, second)
		if gone, _, err := Prune(m.t.Context(), m, Keep{Last: 2}, m.now()); err != nil || !slices.Equal(gone, []string{first, second}) {
			m.t.Errorf("pruning by hand removes %v: %v", gone, err)
		}
	})
}

func TestOrdinaryEventsAreNoRollback(t *testing.T) {
	for name, event := range map[string]func(*machine){
		"an idle node is killed":          func(*machine) {},
		"an idle node of 0.6.0 is killed": (*machine).asOfRelease6,
		"backup.to is spelled otherwise":  func(m *machine) { m.remembered = nil },
		"backups.seen is damaged":         func(m *machine) { m.remembered = m.remembered[:9] },
		"a kill just after the upload": func(m *machine) {
			var killed volume
			m.atManifest = func() { killed = m.volume }
			m.backUp()
			m.volume = killed
		},
		"the clock steps back": func(m *machine) {
			m.skew = -10 * orphanAge
			m.backUp()
			m.stop()
		},
		"the clock steps ahead and back": func(m *machine) {
			m.skew = 10 * orphanAge
			m.backUp()
			m.skew = 0
			m.stop()
		},
		"the repository was not mounted": func(m *machine) {
			mounted := m.memory
			m.memory = newMemory()
			m.start()
			m.backUp()
			m.memory = mounted
		},
		"a backup by a command": func(m *machine) {
			m.stop()
			time.Sleep(time.Minute)
			s, _ := m.take(m.t.Context())
			if _, err := Save(m.t.Context(), s.Files, m, Options{Now: m.now, Random: m.job.options.Random}); err != nil {
				m.t.Fatal(err)
			}
		},
		"a restore, which has its own gap": func(m *machine) {
			m.rollBack()
			m.lineage.Earlier = []Ancestor{{m.lineage.StoreID, m.now()}}
			m.lineage.StoreID = StoreID{Source: "node-2", Origin: uint64(m.now().UnixMicro())}
		},
		"another member has made a backup": func(m *machine) {
			m.ran = time.Time{}
			m.rollBack()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(m *machine) {
				event(m)
				m.start()
				if spared := m.job.rolledBack(); len(m.gaps) > 0 || len(spared) > 0 {
					m.t.Errorf("the gaps are %+v, and pruning spares %v", m.gaps, spared)
				}
			})
		})
	}
}
