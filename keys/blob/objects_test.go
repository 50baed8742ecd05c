package blob_test

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/blob/s3"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

type fault int

const (
	works    fault = iota
	refuses        // answers 500
	stalls         // never answers, and does nothing
	forgets        // does the work and answers 500
	isSilent       // does the work and never answers
	breaks         // does the work and sends half of the answer
	pauses         // does the work, sends half of the answer and waits
	faults
	lacks // answers 501
)

const (
	partBytes     = 8 << 10
	externalAbove = 3000
)

// external is a key whose values go to an S3 server that fails.
type external struct {
	*blob.OneKey
	t       *testing.T
	backend *s3mem.Backend
	server  http.Handler
	clock   atomic.Int64

	mu    sync.Mutex
	fault func(*http.Request) fault
}

func newExternal(t *testing.T, options s3client.Options) *external {
	t.Helper()
	e := &external{t: t, backend: s3mem.New()}
	if err := e.backend.CreateBucket("files"); err != nil {
		t.Fatal(err)
	}
	e.server = gofakes3.New(e.backend).Server()
	server := httptest.NewServer(e)
	t.Cleanup(server.Close)
	options.Endpoint = strings.TrimPrefix(server.URL, "http://")
	options.Region = "us-east-1"
	options.Insecure = true
	options.Attempts = cmp.Or(options.Attempts, 5)
	options.Pause = time.Millisecond
	options.Keys = []s3client.KeySource{{Provider: &credentials.Static{Value: credentials.Value{AccessKeyID: "key", SecretAccessKey: "secret"}}}}
	client, err := s3client.New(options)
	if err != nil {
		t.Fatal(err)
	}
	e.OneKey = blob.NewKey(t, memkv.New(memkv.Options{}), blob.Options{Objects: s3.New(client, partBytes), Now: func() time.Time { return time.Unix(e.clock.Load(), 0) }})
	return e
}

func (e *external) fail(pick func(*http.Request) fault) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fault = pick
}

func (e *external) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	f, answer := works, httptest.NewRecorder()
	e.mu.Lock()
	if e.fault != nil {
		f = e.fault(r)
	}
	if f != refuses && f != lacks && f != stalls && r.Context().Err() == nil {
		e.server.ServeHTTP(answer, r)
	}
	e.mu.Unlock()
	switch f {
	case refuses, forgets:
		w.WriteHeader(http.StatusInternalServerError)
	case lacks:
		w.WriteHeader(http.StatusNotImplemented)
	case stalls, isSilent:
		<-r.Context().Done()
	default:
		for name, values := range answer.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(answer.Code)
		cut := answer.Body.Len() > 0 // without a body the answer is whole, and its client stays
		if f == breaks || f == pauses {
			answer.Body.Truncate(answer.Body.Len() / 2)
		}
		_, _ = answer.Body.WriteTo(w) // the client may have left
		if f == pauses && cut && http.NewResponseController(w).Flush() == nil {
			<-r.Context().Done()
		}
	}
}

func (e *external) value(b []byte, sized bool) blob.Value {
	v := blob.Value{Body: bytes.NewReader(b), Size: -1, SizeMax: 1 << 30, External: "s3://files/some/where/", ExternalAbove: externalAbove}
	if sized {
		v.Size = int64(len(b))
	}
	return v
}

// objects returns the names in the bucket.
func (e *external) objects() (names []string) {
	list, err := e.backend.ListBucket("files", nil, gofakes3.ListBucketPage{})
	if err != nil {
		e.t.Fatal(err)
	}
	for _, o := range list.Contents {
		names = append(names, o.Key)
	}
	return names
}

// later collects two hours later.
func (e *external) later() error {
	err := e.Collect(e.t.Context())
	e.clock.Add(7200)
	return errors.Join(err, e.Collect(e.t.Context()))
}

func (e *external) wantObjects(n int) {
	e.t.Helper()
	if err := e.later(); err != nil {
		e.t.Fatal(err)
	}
	if names := e.objects(); len(names) != n || e.Rows('r') != 0 || e.Rows('u') != 0 {
		e.t.Fatalf("objects %q, want %d; %d retired, %d marks", names, n, e.Rows('r'), e.Rows('u'))
	}
	uploads := httptest.NewRecorder()
	e.server.ServeHTTP(uploads, httptest.NewRequest(http.MethodGet, "/files?uploads", nil))
	if strings.Contains(uploads.Body.String(), "<Upload>") {
		e.t.Fatalf("unfinished uploads are left: %s", uploads.Body)
	}
}

func TestThresholdChoosesTheObjectStore(t *testing.T) {
	e := newExternal(t, s3client.Options{})
	for i, size := range []int{externalAbove, externalAbove + 1, partBytes, 2 * partBytes, 5*partBytes + 1} {
		for _, sized := range []bool{true, false} {
			value := blob.Content(byte(i), size)
			e.MustPut(e.value(value, sized))
			e.Want(value)
			if got, err := e.Get(1500, 1001); err != nil || !bytes.Equal(got, value[1500:2501]) {
				t.Errorf("size %d: a range has %d bytes, %v", size, len(got), err)
			}
			e.wantObjects(min(i, 1))
			if chunks := e.Rows('v'); (chunks > 0) != (i == 0) {
				t.Errorf("size %d: %d chunks", size, chunks)
			}
		}
	}
	if name := e.objects()[0]; !strings.HasPrefix(name, "some/where/") || len(name) != len("some/where/")+32 {
		t.Errorf("the object is called %s", name)
	}
}

func TestWrongBucketsLeaveNoRows(t *testing.T) {
	e := newExternal(t, s3client.Options{})
	v := e.value(blob.Content(1, 5000), true)
	v.External = "S3://files"
	e.MustPut(v)
	for _, address := range []string{"s3://missing/x", "s3://host:9000/x"} {
		v = e.value(blob.Content(2, 5000), true)
		v.External = address
		if err := e.Put(v); !errors.Is(err, blob.ErrObjectStore) || !strings.Contains(err.Error(), address) {
			t.Errorf("%s: %v", address, err)
		}
		e.wantObjects(1)
	}
}

// TestStalledDownloadGoesOn has the server stop in the middle of its first answer.
func TestStalledDownloadGoesOn(t *testing.T) {
	t.Parallel()
	e := newExternal(t, s3client.Options{Timeout: 500 * time.Millisecond, Attempts: 50})
	value := blob.Content(1, 5000)
	e.MustPut(e.value(value, true))
	next := pauses
	e.fail(func(*http.Request) (f fault) {
		f, next = next, works
		return f
	})
	e.Want(value)
}

func TestObjectOutlivesItsHead(t *testing.T) {
	e := newExternal(t, s3client.Options{})
	old := blob.Content(1, 20_000)
	e.MustPut(e.value(old, true))
	r, err := e.OpenValue(0, -1)
	if err != nil {
		t.Fatal(err)
	}
	e.MustPut(e.value(blob.Content(2, 20_000), true))
	if err := e.later(); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close()); err != nil || !bytes.Equal(got, old) {
		t.Errorf("a reader lost its value: %d bytes, %v", len(got), err)
	}
	e.wantObjects(1)

	if err := errors.Join(e.Write(nil, nil), e.Collect(t.Context())); err != nil || len(e.objects()) != 1 {
		t.Errorf("the object went before its time: %v", err)
	}
	e.fail(func(*http.Request) fault { return refuses })
	if err := e.later(); !errors.Is(err, blob.ErrObjectStore) || e.Rows('r') != 1 {
		t.Errorf("a deletion that failed left %d rows: %v", e.Rows('r'), err)
	}
	e.fail(nil)
	e.wantObjects(0)
}

func TestObjectsAreDeletedWhereUploadsCannotBeListed(t *testing.T) {
	e := newExternal(t, s3client.Options{})
	e.fail(func(r *http.Request) fault {
		if r.Method == http.MethodGet && r.URL.Query().Has("uploads") {
			return lacks
		}
		return works
	})
	e.MustPut(e.value(blob.Content(1, 5000), true))
	if err := e.Write(nil, nil); err != nil {
		t.Fatal(err)
	}
	e.wantObjects(0)
}

func TestChangedObjectsAreDamage(t *testing.T) {
	e := newExternal(t, s3client.Options{})
	e.MustPut(e.value(blob.Content(1, 5000), true))
	name := e.objects()[0]
	if _, err := e.backend.PutObject("files", name, map[string]string{}, bytes.NewReader(blob.Content(2, 5000)), 5000, nil); err != nil {
		t.Fatal(err)
	}
	if got, err := e.Get(0, -1); !errors.Is(err, kv.ErrCorrupt) || len(got) != 0 {
		t.Errorf("a changed object: %d bytes, %v", len(got), err)
	}
	if _, err := e.backend.DeleteObject("files", name); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Get(0, -1); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("a missing object: %v", err)
	}
}

// TestEachFaultIsSurvived fails the first attempt of every request in one way.
func TestEachFaultIsSurvived(t *testing.T) {
	t.Parallel()
	for _, f := range []fault{refuses, forgets, breaks} {
		e := newExternal(t, s3client.Options{})
		seen := map[string]bool{}
		e.fail(func(r *http.Request) fault {
			request := r.Method + r.URL.String()
			if seen[request] {
				return works
			}
			seen[request] = true
			return f
		})
		for i, size := range []int{5000, 3 * partBytes} {
			value := blob.Content(byte(i), size)
			e.MustPut(e.value(value, true))
			e.Want(value)
		}
		e.wantObjects(1)
	}
}

// headsWithoutObjects writes through a server that fails every third request, and counts how
// often the key then has another value than the last one acknowledged, or no object.
func headsWithoutObjects(t *testing.T, put func(*external, blob.Value) error) (wrong int) {
	t.Helper()
	e := newExternal(t, s3client.Options{Timeout: 100 * time.Millisecond, Attempts: 2})
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	var present []byte
	failed := 0
	for i := 0; i < 20 || failed == 0 || present == nil; i++ {
		e.fail(func(*http.Request) fault {
			if random.IntN(3) > 0 {
				return works
			}
			return 1 + fault(random.IntN(int(faults-1)))
		})
		value := blob.Content(byte(i), 4000+i%4*partBytes)
		if err := put(e, e.value(value, i%2 == 0)); err == nil {
			present = value
		} else if failed++; !errors.Is(err, blob.ErrObjectStore) {
			t.Fatalf("put: %v", err)
		}
		if err := e.later(); err != nil && !errors.Is(err, blob.ErrObjectStore) {
			t.Fatalf("collect: %v", err)
		}
		if !bytes.Equal(e.stored(), present) {
			wrong++
		}
	}
	e.fail(nil)
	if err := e.Write(nil, nil); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); e.Rows('r')+e.Rows('u') > 0 && time.Now().Before(deadline); {
		if err := e.later(); err != nil {
			t.Logf("collect: %v", err) // a busy machine misses the short timeout
		}
	}
	if wrong == 0 {
		e.wantObjects(0)
	}
	t.Logf("%d uploads failed, %d heads were wrong", failed, wrong)
	return wrong
}

// stored returns the object that the head names, from behind the server. Without a head it is nil.
func (e *external) stored() []byte {
	h := e.Head()
	if h == nil {
		return nil
	}
	object, err := e.backend.GetObject("files", strings.TrimPrefix(h.Object, "s3://files/"), nil)
	if err != nil {
		return []byte("no object")
	}
	b, err := io.ReadAll(object.Contents)
	if err != nil {
		e.t.Fatal(err)
	}
	return b
}

func TestNoHeadWithoutItsObject(t *testing.T) {
	t.Parallel()
	if wrong := headsWithoutObjects(t, func(e *external, v blob.Value) error { return e.Put(v) }); wrong > 0 {
		t.Errorf("%d heads had no object, or another one", wrong)
	}
}

func TestPlantedHeadWrittenFirst(t *testing.T) {
	t.Parallel()
	if headsWithoutObjects(t, func(e *external, v blob.Value) error { return e.PutHeadFirst(v) }) == 0 {
		t.Error("the check does not notice a head that is written before its object")
	}
}

func TestSilentObjectStoreDelaysNoChunks(t *testing.T) {
	e := newExternal(t, s3client.Options{Timeout: time.Hour})
	e.MustPut(e.value(blob.Content(1, 2*externalAbove), true))
	if err := e.Write(nil, nil); err != nil {
		t.Fatal(err)
	}
	e.clock.Add(7200)
	asked := make(chan struct{})
	ask := sync.OnceFunc(func() { close(asked) })
	e.fail(func(*http.Request) fault { ask(); return stalls })
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = e.Run(t.Context()) }) // it never fails
	<-asked

	short := e.value(blob.Content(2, externalAbove-1), true)
	short.Size++
	if err := e.Put(short); !errors.Is(err, blob.ErrBody) {
		t.Fatalf("a body that ends early: %v", err)
	}
	for end := time.Now().Add(2 * time.Minute); e.Rows('v') > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the chunks of a failed upload wait for the object store")
		}
	}
}

func TestHeldObjectsAreDeletedLater(t *testing.T) {
	e := newExternal(t, s3client.Options{})
	e.SetHold(true)
	e.MustPut(e.value(blob.Content(1, 5000), true))
	e.MustPut(e.value(blob.Content(2, 5000), true))
	if err := e.later(); err != nil || len(e.objects()) != 2 || len(e.Findings(t.Context())) != 1 {
		t.Errorf("objects %q, findings %v, %v", e.objects(), e.Findings(t.Context()), err)
	}
	e.SetHold(false)
	e.wantObjects(1)
}
