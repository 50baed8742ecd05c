package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/sleep"
)

// memory is a repository on virtual time.
type memory struct {
	upload atomic.Int64 // how long storing a file takes
	down   atomic.Bool
	denied atomic.Bool // it cannot be listed

	mu      sync.Mutex
	objects map[string]Object
	content map[string][]byte
}

func newMemory() *memory {
	return &memory{objects: map[string]Object{}, content: map[string][]byte{}}
}

func (m *memory) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	text, err := io.ReadAll(content)
	if strings.HasPrefix(name, objectsPrefix) {
		sleep.For(ctx, time.Duration(m.upload.Load()))
	}
	if m.down.Load() {
		err = errors.New("the repository is down")
	}
	if err = errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[name] = Object{Name: name, Size: size, Changed: time.Now()}
	m.content[name] = text
	return nil
}

func (m *memory) Get(_ context.Context, name string) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.objects[name]; !ok {
		return nil, ErrNotFound
	}
	return io.NopCloser(bytes.NewReader(m.content[name])), nil
}

func (m *memory) List(ctx context.Context, prefix string) (list []Object, _ error) {
	sleep.For(ctx, 20*time.Millisecond)
	if m.denied.Load() {
		return nil, errors.New("the keys are wrong")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.objects)) {
		if strings.HasPrefix(name, prefix) {
			list = append(list, m.objects[name])
		}
	}
	return list, ctx.Err()
}

func (m *memory) Remove(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	return nil
}

// fleet is nodes that share a repository.
type fleet struct {
	remembered sync.Map // by node

	t         *testing.T
	in        *memory
	source    string
	keep      int
	leader    atomic.Int64
	unsound   atomic.Int64 // a node, or -1
	yields    atomic.Int64 // a node, or -1
	damaged   atomic.Bool
	snapshots atomic.Int64 // that are not removed
	taken     atomic.Int64
}

func newFleet(t *testing.T, keep int) *fleet {
	f := &fleet{t: t, in: newMemory(), source: "cluster", keep: keep}
	f.unsound.Store(-1)
	f.yields.Store(-1)
	return f
}

// start runs a node with an hourly schedule.
func (f *fleet) start(node int64) (job *Job, stop func()) {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(uint64(node), 1))
	stored, _ := f.remembered.Load(node)
	remembered, _ := stored.([]byte)
	job = NewJob(JobOptions{
		Remembered: remembered, Remember: func(text []byte) error { f.remembered.Store(node, text); return nil },
		Open:     func() (Repository, func() error, error) { return f.in, func() error { return nil }, nil },
		Schedule: Schedule{every: time.Hour}, Keep: f.keep, Source: f.source, Node: fmt.Sprint(node),
		Leads: func() bool { return f.leader.Load() == node }, Now: time.Now, Log: slog.New(slog.DiscardHandler),
		Random: func() uint64 { mu.Lock(); defer mu.Unlock(); return random.Uint64() },
		Yields: func() bool { return f.yields.Load() == node },
		Take: func(context.Context) (s Snapshot, _ error) {
			if f.unsound.Load() == node {
				return s, errors.New("this node is cut off")
			}
			if f.damaged.Load() {
				s.Warnings = []string{"damaged"}
			}
			f.snapshots.Add(1)
			s.Files = folderOf(map[string]string{"table": fmt.Sprint("state ", f.taken.Add(1))})
			s.Remove = func() error { f.snapshots.Add(-1); return nil }
			return s, nil
		},
	})
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { job.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	f.t.Cleanup(stop)
	return job, stop
}

// backups returns all backups, after it has read their files.
func (f *fleet) backups() (all []*Manifest) {
	f.t.Helper()
	names, err := Names(f.t.Context(), f.in)
	if err != nil {
		f.t.Fatal(err)
	}
	for _, name := range names {
		m, err := Load(f.t.Context(), f.in, name)
		if err == nil {
			_, err = Verify(f.t.Context(), f.in, m, Options{})
		}
		if err != nil {
			f.t.Fatal(err)
		}
		all = append(all, m)
	}
	return all
}

func TestOneBackupEachHourWhateverTheNodesDo(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const hours = 48
		f := newFleet(t, 0)
		f.in.upload.Store(int64(7 * time.Minute)) // longer than a lock lives
		began := time.Now()
		var jobs [3]*Job
		var stops [3]func()
		for i := range jobs {
			jobs[i], stops[i] = f.start(int64(i))
		}
		random := rand.New(rand.NewPCG(7, 7))
		for time.Since(began) < hours*time.Hour-20*time.Minute {
			time.Sleep(time.Duration(1+random.IntN(5)) * time.Minute)
			f.leader.Store(random.Int64N(3))
			if random.IntN(4) == 0 {
				f.unsound.Store(random.Int64N(4) - 1)
			}
			if i := random.IntN(12); i < 3 {
				stops[i]()
				jobs[i], stops[i] = f.start(int64(i))
			}
		}
		time.Sleep(10 * time.Minute)
		all := f.backups()
		nodes := map[string]bool{}
		for i, m := range all {
			nodes[m.Node] = true
			if hour := int(m.Taken.Sub(began).Hours()); hour != i {
				t.Fatalf("backup %d is of hour %d", i, hour)
			}
		}
		if len(all) != hours || len(nodes) < 2 || f.snapshots.Load() != 0 {
			t.Fatalf("%d backups by %v, %d snapshots left", len(all), nodes, f.snapshots.Load())
		}
		for i, j := range jobs {
			if s := j.Status(); s.Last == nil || s.Last.Name != all[hours-1].Name || s.OverdueSeconds > 0 {
				t.Errorf("node %d knows %+v", i, s)
			}
		}
	})
}

func TestARepositoryThatWasNeverReadIsAFailure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFleet(t, 0)
		f.in.denied.Store(true)
		job, _ := f.start(0)
		time.Sleep(5 * time.Minute)
		if s := job.Status(); s.Failures < 2 || !s.Unreadable {
			t.Errorf("%+v", s)
		}
		f.in.denied.Store(false)
		time.Sleep(2 * time.Minute)
		if s := job.Status(); s.Last == nil || s.Unreadable {
			t.Errorf("with the right keys: %+v", s)
		}
	})
}

func TestFailedAndMissedBackupsAreMadeUpOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFleet(t, 0)
		job, stop := f.start(0)
		time.Sleep(30 * time.Minute)
		f.in.down.Store(true)
		time.Sleep(3 * time.Hour)
		if s := job.Status(); s.OverdueSeconds < 2*3600 || s.Failures < 3 || s.Failures > 10 || !strings.Contains(s.Error, "is down") || f.snapshots.Load() != 0 {
			t.Errorf("%+v, %d snapshots", s, f.snapshots.Load())
		}
		stop()
		f.in.down.Store(false)
		job, _ = f.start(0)
		time.Sleep(10 * time.Minute)
		if s := job.Status(); len(f.backups()) != 2 || s.OverdueSeconds > 0 || s.Error != "" {
			t.Errorf("%d backups, %+v", len(f.backups()), s)
		}
	})
}

func TestStopEndsABackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFleet(t, 0)
		f.in.upload.Store(int64(time.Hour))
		job, stop := f.start(0)
		time.Sleep(time.Minute)
		if _, err := job.Backup(t.Context(), job.options.Take); !errors.Is(err, ErrBusy) || !job.Status().Running {
			t.Errorf("a second backup: %v", err)
		}
		began := time.Now()
		stop()
		if time.Since(began) > time.Second || len(f.in.objects) > 0 || f.snapshots.Load() != 0 || job.Status().Failures > 0 {
			t.Errorf("after %s: %v, %d snapshots", time.Since(began), f.in.objects, f.snapshots.Load())
		}
	})
}

func TestPruningKeepsGoodBackupsAndThoseOfOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFleet(t, 2)
		save(t, folderOf(monday), f.in, time.Now())
		job, stop := f.start(0)
		time.Sleep(4*time.Hour + 30*time.Minute)
		good := job.Status().Last.Name
		f.damaged.Store(true)
		time.Sleep(30 * time.Hour)
		if all, s := f.backups(), job.Status(); len(all) != 5 || all[2].Name != good || s.Last.Name != good || s.OverdueSeconds == 0 {
			t.Fatalf("%d backups, %+v", len(all), s)
		}
		stop()
		f.damaged.Store(false)
		f.source = "the same server with an empty disk"
		f.start(0)
		time.Sleep(30 * time.Hour)
		if all := f.backups(); len(all) != 7 || all[2].Name != good {
			t.Errorf("%d backups", len(all))
		}
	})
}

func TestPruningAndBackupsExcludeEachOther(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		in := newMemory()
		saving := Lock{Holder: "a", Work: CommandBackup, Now: time.Now}
		pruning := Lock{Holder: "b", Work: Pruning, Now: time.Now}
		nothing := func(context.Context) error { return nil }
		err := saving.Hold(t.Context(), in, func(ctx context.Context) error {
			time.Sleep(time.Hour)
			return pruning.Hold(ctx, in, nothing)
		})
		if !errors.Is(err, ErrBusy) {
			t.Errorf("pruning beside a backup: %v", err)
		}

		if _, err := (Lock{Holder: "killed", Work: Pruning, Life: time.Minute, Now: time.Now}).write(t.Context(), in); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := saving.Hold(t.Context(), in, nothing); err != nil || time.Since(began).Round(10*time.Second) != time.Minute {
			t.Errorf("a backup beside pruning began after %s: %v", time.Since(began), err)
		}

		began = time.Now()
		err = saving.Hold(t.Context(), in, func(ctx context.Context) error {
			in.down.Store(true)
			<-ctx.Done()
			return ctx.Err()
		})
		if err == nil || !strings.Contains(err.Error(), "not renewed") || time.Since(began) >= lockLifeMax {
			t.Errorf("work without a lock ended after %s: %v", time.Since(began), err)
		}
	})
}

func TestSchedules(t *testing.T) {
	now := time.Date(2030, 1, 2, 13, 10, 0, 0, time.FixedZone("east", 3600))
	for text, want := range map[string]string{"1d": "01-03 00:00", "6h": "01-02 18:00", "30 2 * * *": "01-03 02:30", "0 4 * * sun": "01-06 04:00", "none": "01-01 00:00"} {
		s, err := ParseSchedule(text)
		if got := s.Next(now).Format("01-02 15:04"); err != nil || got != want || s.String() != text {
			t.Errorf("%s: %s, next %s, %v", text, s, got, err)
		}
	}
	for _, text := range []string{"", "0s", "daily", "* * * *", "61 * * * *", "0 0 30 2 *", "5-1 * * * *", "* * * * * *"} {
		if s, err := ParseSchedule(text); err == nil {
			t.Errorf("%q is read as %s", text, s)
		}
	}
}

func FuzzParseSchedule(f *testing.F) {
	f.Add("30 2 * * *")
	f.Add("6h")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ParseSchedule(text)
		if again, againErr := ParseSchedule(s.String()); err == nil && (againErr != nil || again != s) {
			t.Errorf("%q becomes %s, and then %s: %v", text, s, again, againErr)
		}
	})
}

func TestANodeThatLacksSomethingGoesLast(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFleet(t, 0)
		f.leader.Store(0)
		f.yields.Store(0)
		f.start(0)
		_, stop := f.start(1)
		time.Sleep(30 * time.Minute)
		stop()
		time.Sleep(time.Hour)
		if all := f.backups(); len(all) != 2 || all[0].Node != "1" || all[1].Node != "0" {
			t.Errorf("the backups are %+v", all)
		}
	})
}
