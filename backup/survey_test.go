package backup

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/varve-db/varve/internal/bubble"
)

// agingBucket is a bucket with lifecycle rules.
type agingBucket struct {
	*Bucket
	t       *testing.T
	handler http.Handler
	// classes has the storage class that the listing shows, and refusals the code with which a GET fails. Both are
	// by the object's base name. An upload ends both.
	classes, refusals sync.Map
}

var listedKey = regexp.MustCompile(`<Key>([^<]*)</Key>`)

func newAgingBucket(t *testing.T) *agingBucket {
	backend := s3mem.New()
	if err := backend.CreateBucket("metrics"); err != nil {
		t.Fatal(err)
	}
	b := &agingBucket{t: t, handler: gofakes3.New(backend).Server()}
	b.Bucket = bucketAt(t, b, 1)
	return b
}

func bucketAt(t *testing.T, handler http.Handler, attempts int) *Bucket {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	return openPatientBucket(t, server.Listener.Addr().String(), attempts)
}

func (b *agingBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := path.Base(r.URL.Path)
	switch code, refused := b.refusals.Load(name); {
	case r.Method == http.MethodPut:
		b.classes.Delete(name)
		b.refusals.Delete(name)
	case r.Method == http.MethodHead:
		if class, _ := b.classes.Load(name); class == "INTELLIGENT_TIERING" {
			w.Header().Set("X-Amz-Storage-Class", "INTELLIGENT_TIERING")
			if code == "InvalidObjectState" {
				w.Header().Set("X-Amz-Archive-Status", "ARCHIVE_ACCESS")
			}
		}
	case r.Method == http.MethodGet && refused:
		http.Error(w, fmt.Sprintf("<Error><Code>%s</Code></Error>", code), http.StatusForbidden)
		return
	case r.URL.Query().Has("list-type"):
		page := httptest.NewRecorder()
		b.handler.ServeHTTP(page, r)
		text := strings.ReplaceAll(page.Body.String(), "<StorageClass>STANDARD</StorageClass>", "")
		fmt.Fprint(w, listedKey.ReplaceAllStringFunc(text, func(key string) string {
			class, _ := b.classes.LoadOrStore(path.Base(listedKey.FindStringSubmatch(key)[1]), "STANDARD")
			return fmt.Sprintf("%s<StorageClass>%s</StorageClass>", key, class)
		}))
		return
	}
	b.handler.ServeHTTP(w, r)
}

func (b *agingBucket) names(prefix string) (names []string) {
	objects, err := b.List(b.t.Context(), prefix)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, o := range objects {
		names = append(names, o.Name)
	}
	return names
}

func (b *agingBucket) archive(class string, names ...string) {
	for _, name := range names {
		b.classes.Store(path.Base(name), class)
		b.refusals.Store(path.Base(name), "InvalidObjectState")
	}
}

func (b *agingBucket) expire(names ...string) {
	for _, name := range names {
		if err := b.Remove(b.t.Context(), name); err != nil {
			b.t.Fatal(err)
		}
	}
}

// job returns a job, and a function that has it make a backup. The job's clock is so far ahead that unused objects go at once.
func (b *agingBucket) job(keep int) (_ *Job, backUp func(Snapshot) Result) {
	now, random := time.Now().Add(2*orphanAge), rand.New(rand.NewPCG(1, 2))
	job := NewJob(JobOptions{
		Open: func() (Repository, func() error, error) { return b.Bucket, func() error { return nil }, nil },
		Keep: keep, Source: "s", Now: func() time.Time { return now }, Random: random.Uint64, Log: slog.New(slog.DiscardHandler),
	})
	return job, func(s Snapshot) Result {
		b.t.Helper()
		now = now.Add(time.Hour)
		s.Remove = func() error { return nil }
		result, err := job.Backup(b.t.Context(), func(context.Context) (Snapshot, error) { return s, nil })
		if err != nil {
			b.t.Fatal(err)
		}
		return result
	}
}

// wantBroken checks which backups a survey marks, and that exactly the others can be read.
func (b *agingBucket) wantBroken(want ...bool) {
	b.t.Helper()
	entries, err := Survey(b.t.Context(), b.Bucket)
	if err != nil || len(entries) != len(want) {
		b.t.Fatalf("%+v, %v", entries, err)
	}
	for i, e := range entries {
		m, err := Load(b.t.Context(), b.Bucket, e.Name)
		if err == nil {
			_, err = Verify(b.t.Context(), b.Bucket, m, Options{})
		}
		if (e.Broken != "") != want[i] || (err != nil) != want[i] || e.Taken.IsZero() {
			b.t.Errorf("backup %d: %+v, %v", i, e, err)
		}
	}
}

func TestLostAndArchivedObjectsAreMendedOrReported(t *testing.T) {
	for _, class := range []string{"GLACIER", "INTELLIGENT_TIERING", "expired"} {
		for _, sharded := range []bool{false, true} {
			t.Run(fmt.Sprint(class, "/shards=", sharded), func(t *testing.T) {
				b := newAgingBucket(t)
				snapshot := func(files map[string]string) Snapshot {
					if !sharded {
						return Snapshot{Files: folderOf(files)}
					}
					upload := func(ctx context.Context) (Uploaded, error) { return Upload(ctx, folderOf(files), b.Bucket, Options{}) }
					return Snapshot{Shards: &Shards{Parts: []Part{{Shard: 2, Upload: upload}}}}
				}
				job, backUp := b.job(7)
				backUp(snapshot(monday))
				backUp(snapshot(tuesday))
				if class == "expired" {
					b.expire(b.names(objectsPrefix)...)
				} else {
					b.archive(class, b.names(objectsPrefix)...)
				}
				b.wantBroken(true, true)

				result := backUp(snapshot(tuesday))
				b.wantBroken(true, false, false) // Only monday's has a file that the store no longer has.
				if result.MendedFiles < 3 || len(result.Broken) != 1 || len(result.Warnings) != 2 {
					t.Errorf("%+v", result)
				}
				s := job.Status()
				if s.Broken != 1 || s.Last.Name != result.Name || !strings.Contains(s.Error, "1 backup cannot be restored") {
					t.Errorf("%+v", s)
				}
				if broken := testutil.ToFloat64(job.Collectors()[3]); broken != 1 {
					t.Errorf("the metric is %v", broken)
				}
			})
		}
	}
}

func TestAColdObjectThatCanBeReadIsNotUploadedAgain(t *testing.T) {
	b := newAgingBucket(t)
	_, backUp := b.job(7)
	backUp(Snapshot{Files: folderOf(monday)})
	for _, name := range b.names(objectsPrefix) {
		b.classes.Store(path.Base(name), "GLACIER") // and thawed
	}
	if result := backUp(Snapshot{Files: folderOf(monday)}); result.CopiedFiles+len(result.Warnings) > 0 {
		t.Errorf("%+v", result)
	}
}

func TestABrokenBackupDisplacesNoGoodOne(t *testing.T) {
	b := newAgingBucket(t)
	_, backUp := b.job(2)
	backUp(Snapshot{Files: folderOf(monday)})
	before := b.names(objectsPrefix)
	backUp(Snapshot{Files: folderOf(tuesday)})
	b.expire(slices.DeleteFunc(b.names(objectsPrefix), func(name string) bool { return slices.Contains(before, name) })...)
	backUp(Snapshot{Files: folderOf(monday)})
	b.wantBroken(false, true, false)
}

func TestOneUnreadableManifestCostsOnlyItself(t *testing.T) {
	for code, failures := range map[string]uint64{"InvalidObjectState": 0, "AccessDenied": 2} {
		t.Run(code, func(t *testing.T) {
			b := newAgingBucket(t)
			job, backUp := b.job(1)
			first := backUp(Snapshot{Files: folderOf(monday)}).Name + nameSuffix
			b.refusals.Store(first, code)
			second := backUp(Snapshot{Files: folderOf(tuesday)}) // The unreadable one is the newest.
			third := backUp(Snapshot{Files: folderOf(tuesday)})
			b.wantBroken(true, false)
			s := job.Status()
			if !slices.Equal(third.Removed, []string{second.Name}) || s.Broken != 1 || s.Last.Name != third.Name || s.Failures != failures {
				t.Errorf("%+v, %+v", third, s)
			}
			b.refusals.Delete(first)
			b.wantBroken(false, false) // Pruning has left its objects.
			if last := backUp(Snapshot{Files: folderOf(tuesday)}); last.Freed != int64(len("first")) || job.Status().Error != "" {
				t.Errorf("%+v, %+v", last, job.Status())
			}
		})
	}
}

func TestEachNodeNoticesALossBetweenTwoBackups(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFleet(t, 3)
		save(t, folderOf(monday), f.in, time.Now())
		job := NewJob(JobOptions{
			Open: func() (Repository, func() error, error) { return f.in, func() error { return nil }, nil },
			Now:  time.Now, Log: slog.New(slog.DiscardHandler),
		})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { job.Run(ctx) })
		time.Sleep(time.Second)
		if s := job.Status(); s.Last == nil || s.Broken > 0 {
			t.Fatalf("%+v", s)
		}
		f.in.mu.Lock()
		maps.DeleteFunc(f.in.objects, func(name string, _ Object) bool { return strings.HasPrefix(name, objectsPrefix) })
		f.in.mu.Unlock()
		time.Sleep(surveyEvery + 2*lookEveryMax)
		if s := job.Status(); s.Last != nil || s.Broken != 1 {
			t.Errorf("%+v", s)
		}
	})
}

// pagedListing lists numbered objects, ten on a page, and refuses the requests that fails picks.
type pagedListing struct {
	objects int
	fails   func(request int) bool

	mu       sync.Mutex
	requests int
}

func (l *pagedListing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.requests++; l.fails(l.requests) {
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		return
	}
	last := r.FormValue("continuation-token")
	if last == "" {
		last = r.FormValue("start-after")
	}
	after, _ := strconv.Atoi(path.Base(last)) // 0 for the first page
	type content struct{ Key string }
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []content
		IsTruncated           bool
		NextContinuationToken string
	}
	for i := after + 1; i <= min(after+10, l.objects); i++ {
		page.NextContinuationToken = fmt.Sprintf("varve/objects/%05d", i)
		page.Contents = append(page.Contents, content{page.NextContinuationToken})
		page.IsTruncated = i < l.objects
	}
	_ = xml.NewEncoder(w).Encode(page) // The client reports what is wrong.
}

func TestAFailedPageOfAListingCostsOnlyItself(t *testing.T) {
	listing := &pagedListing{objects: 60, fails: func(request int) bool { return request%3 != 0 }}
	objects, err := bucketAt(t, listing, 3).List(t.Context(), objectsPrefix)
	listing.mu.Lock()
	defer listing.mu.Unlock()
	if err != nil || len(slices.Compact(objects)) != 60 || listing.requests != 3*6 {
		t.Errorf("%d objects in %d requests, %v", len(objects), listing.requests, err)
	}
	down := &pagedListing{objects: 60, fails: func(request int) bool { return request > 2 }}
	if _, err := bucketAt(t, down, 3).List(t.Context(), objectsPrefix); err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("a listing that breaks off for good: %v", err)
	}
}

func TestSurveyIsNoAccessToIntelligentTiering(t *testing.T) {
	b := newAgingBucket(t)
	_, backUp := b.job(0)
	backUp(Snapshot{Files: fstest.MapFS{"a": {Data: []byte("a")}}})
	name := path.Base(b.names(objectsPrefix)[0])
	b.classes.Store(name, "INTELLIGENT_TIERING")
	b.refusals.Store(name, "AccessDenied") // A GET would fail the survey.
	if entries, err := Survey(t.Context(), b.Bucket); err != nil || len(Broken(entries)) > 0 {
		t.Errorf("in an instant tier: %+v, %v", entries, err)
	}
	b.archive("INTELLIGENT_TIERING", name)
	if entries, err := Survey(t.Context(), b.Bucket); err != nil || len(Broken(entries)) != 1 {
		t.Errorf("in an archive tier: %+v, %v", entries, err)
	}
}
