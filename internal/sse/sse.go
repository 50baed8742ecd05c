package sse

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/sleep"
)

// ErrUnavailable means that no stream was opened: there are too many, or the server stops.
var ErrUnavailable = errors.New("no stream of events can be opened")

// writeMax is how long a client may take to read what is sent.
const writeMax = 30 * time.Second

// permitsInHeartbeat is how often an idle stream checks its client's rights. A changed file of users is
// read only once it has been at rest for a second, so one check in a heartbeat may miss it.
const permitsInHeartbeat = 4

// Options tunes Streams; the zero value works.
type Options struct {
	// StreamsMax bounds the open streams; the default is 10,000.
	StreamsMax int
	// Heartbeat is the time between comments that keep a stream open; the default is 5 s.
	Heartbeat time.Duration
	// Alive is asked at each heartbeat, if set. An error ends the stream.
	Alive func(context.Context) error
	// Permit is called with each request, if set.
	Permit func(*fasthttp.RequestCtx) Client
}

// Client is the caller of a request. Two goroutines may use it at once.
type Client interface {
	// Permitted is asked before each event, and several times in a heartbeat. An error ends the stream.
	Permitted() error
	// Follow may call lost as a part of the change that takes the client's right, until stop is called.
	Follow(lost func()) (stop func())
	// Gone reports whether the client has closed its connection.
	Gone() bool
}

// anybody is the Client without Options.Permit.
type anybody struct{}

// Permitted implements Client.
func (anybody) Permitted() error { return nil }

// Follow implements Client.
func (anybody) Follow(func()) func() { return func() {} }

// Gone implements Client.
func (anybody) Gone() bool { return false }

// Streams are the open streams of a node.
type Streams struct {
	options Options
	life    context.Context // ends with Close
	end     context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex
	open int
}

// New returns Streams, which are to be closed.
func New(options Options) *Streams {
	options.StreamsMax, options.Heartbeat = cmp.Or(options.StreamsMax, 10_000), cmp.Or(options.Heartbeat, 5*time.Second)
	if options.Permit == nil {
		options.Permit = func(*fasthttp.RequestCtx) Client { return anybody{} }
	}
	s := &Streams{options: options}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Open returns the number of open streams.
func (s *Streams) Open() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// Close ends all streams and waits for them.
func (s *Streams) Close() {
	s.mu.Lock()
	s.end()
	s.mu.Unlock()
	s.running.Wait()
}

// Serve answers a request with the events that send writes. send runs after the handler has
// returned, so it must not use the request. It has to return when its context ends. Another
// error of it reaches the client as an event named error.
func (s *Streams) Serve(request *fasthttp.RequestCtx, send func(context.Context, *Stream) error) error {
	if !request.IsHead() {
		if err := s.enter(); err != nil {
			return err
		}
		conn, stopping, client := request.Conn(), request.Done(), s.options.Permit(request)
		request.SetBodyStreamWriter(func(w *bufio.Writer) {
			defer s.leave()
			s.run(&Stream{conn: conn, client: client, w: w}, stopping, send)
		})
	}
	request.SetContentType("text/event-stream")
	request.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	request.Response.Header.Set("X-Accel-Buffering", "no")
	request.Response.ImmediateHeaderFlush = true
	request.SetConnectionClose()
	return nil
}

// Guard calls end if the client of a long poll loses its right before stop is called. The poll is no stream.
// Whoever responds has to check the right once more.
func (s *Streams) Guard(request *fasthttp.RequestCtx, end func()) (stop func()) {
	client := s.options.Permit(request)
	unfollow := client.Follow(end)
	ctx, cancel := context.WithCancel(context.Background())
	var checking sync.WaitGroup
	checking.Go(func() {
		for sleep.For(ctx, s.options.Heartbeat/permitsInHeartbeat) {
			if client.Permitted() != nil {
				end()
				return
			}
		}
	})
	return func() {
		unfollow()
		cancel()
		checking.Wait()
	}
}

// Absent returns a check of whether the client of a request has left or has lost its right.
func (s *Streams) Absent(request *fasthttp.RequestCtx) func() bool {
	client := s.options.Permit(request)
	return func() bool { return client.Gone() || client.Permitted() != nil }
}

func (s *Streams) enter() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil {
		return fmt.Errorf("%w: the server is shutting down", ErrUnavailable)
	}
	if s.open >= s.options.StreamsMax {
		return fmt.Errorf("%w: %d are open, which is the limit", ErrUnavailable, s.open)
	}
	s.open++
	s.running.Add(1)
	return nil
}

func (s *Streams) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
	s.running.Done()
}

func (s *Streams) run(out *Stream, stopping <-chan struct{}, send func(context.Context, *Stream) error) {
	ctx, cancel := context.WithCancel(s.life)
	sent := make(chan struct{})
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer cancel()
	defer close(sent)
	helpers.Go(func() {
		defer cancel()
		s.beat(ctx, out)
	})
	helpers.Go(func() {
		if sleep.On(ctx, stopping) {
			cancel()
		}
		select {
		case <-sent:
		case <-time.After(time.Second): // the client does not read
			out.conn.Close()
		}
	})
	defer func() {
		if cause := recover(); cause != nil { // the handler's own guard has returned
			out.fail(fmt.Errorf("internal error: %v", cause))
		}
	}()
	defer out.client.Follow(cancel)()
	err := send(ctx, out)
	if lost := out.client.Permitted(); lost != nil {
		out.fail(lost)
	} else if err != nil && ctx.Err() == nil {
		out.fail(err)
	}
}

func (s *Streams) beat(ctx context.Context, out *Stream) {
	ticker := time.NewTicker(s.options.Heartbeat / permitsInHeartbeat)
	defer ticker.Stop()
	for tick := 1; sleep.On(ctx, ticker.C); tick++ {
		if out.client.Permitted() != nil {
			return // run tells the client.
		}
		if tick%permitsInHeartbeat != 0 {
			continue
		}
		var err error
		if s.options.Alive != nil {
			err = s.options.Alive(ctx)
		}
		if err != nil {
			if ctx.Err() == nil {
				out.fail(err)
			}
			return
		}
		if out.write([]byte(":\n\n")) != nil || out.Flush() != nil {
			return
		}
	}
}

// Stream is the answer to one client.
type Stream struct {
	conn   net.Conn
	client Client

	mu sync.Mutex
	w  *bufio.Writer
}

// Event is one message. ID and Name have no line ends. An event without Data only moves the
// client's last id.
type Event struct {
	ID, Name string
	Data     []byte
}

// Send adds an event to the buffer. It fails if the client may not read any more.
func (s *Stream) Send(e Event) error {
	if err := s.client.Permitted(); err != nil {
		return err
	}
	return s.send(e)
}

func (s *Stream) send(e Event) error {
	text := make([]byte, 0, len(e.ID)+len(e.Name)+len(e.Data)+32)
	if e.ID != "" {
		text = append(append(append(text, "id: "...), e.ID...), '\n')
	}
	if e.Name != "" {
		text = append(append(append(text, "event: "...), e.Name...), '\n')
	}
	for line := range bytes.Lines(e.Data) {
		text = append(append(append(text, "data: "...), bytes.TrimSuffix(line, []byte{'\n'})...), '\n')
	}
	return s.write(append(text, '\n'))
}

// Flush sends the buffer to the client.
func (s *Stream) Flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extend()
	return s.w.Flush()
}

func (s *Stream) write(text []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(text) > s.w.Available() {
		s.extend()
	}
	_, err := s.w.Write(text)
	return err
}

// extend replaces the server's deadline for a whole answer by one for the next write.
func (s *Stream) extend() {
	_ = s.conn.SetWriteDeadline(time.Now().Add(writeMax)) // on a closed connection the write fails
}

func (s *Stream) fail(err error) {
	data, _ := json.Marshal(map[string]string{"status": "error", "errorType": "unavailable", "error": err.Error()})
	if s.send(Event{Name: "error", Data: data}) == nil {
		_ = s.Flush() // the stream ends either way
	}
}
