package keys

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"unicode/utf8"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/strict"
)

const (
	// messageBytesMax bounds a line or a whole input. The server's limit is lower by default.
	messageBytesMax = 64 << 20
	// readBytes is the size of a read. A longer line is sent alone, so that a refusal names it.
	readBytes = 256 << 10
)

var errLongMessage = errors.New("it has more than 64 MiB")

// Publish sends messages to the topic that its client names, in order. It repeats no request
// whose outcome is unknown, so it stores no message twice.
type Publish struct {
	Client *Client
	// Fields are added to every message.
	Fields map[string]string
	// JSON says that a line is a Message, whose id is dropped, and not the data of one.
	JSON bool

	batch       []Message
	first, last int // lines of the batch
	published   int
}

// Whole publishes all of from as one message, and returns its id.
func (p *Publish) Whole(ctx context.Context, from io.Reader) (string, error) {
	data, err := io.ReadAll(io.LimitReader(from, messageBytesMax+1))
	if err == nil && len(data) > messageBytesMax {
		err = errLongMessage
	}
	if err != nil {
		return "", fmt.Errorf("read the message: %w", err)
	}
	ids, err := p.send(ctx, []Message{p.complete(withData(data))})
	if err != nil {
		return "", err
	}
	return ids[0], nil
}

// Lines publishes each line that is not blank, and returns how many it has published. It sends
// what it has before it waits for more. It stops at the first failure.
func (p *Publish) Lines(ctx context.Context, from io.Reader) (int, error) {
	buffered := bufio.NewReaderSize(from, readBytes)
	var text io.Reader = buffered
	if !plainLines(buffered) {
		opened, err := new(intake.Opener).Open(buffered)
		if err != nil {
			return 0, err
		}
		defer opened.Close()
		text = opened
	}
	var failed error // of a flush or a read; the scanner would still return the part of a line before it
	lines := bufio.NewScanner(readFunc(func(to []byte) (n int, err error) {
		if err = p.flush(ctx); err == nil {
			n, err = text.Read(to[:min(len(to), readBytes)])
		}
		if !errors.Is(err, io.EOF) {
			failed = err
		}
		return n, err
	}))
	lines.Buffer(make([]byte, readBytes), messageBytesMax)
	number := 1
	for ; lines.Scan() && failed == nil; number++ {
		if err := p.add(ctx, intake.Line(lines.Bytes()), number); err != nil {
			return p.published, err
		}
	}
	if failed == nil {
		failed = p.flush(ctx)
	}
	if failed == nil && lines.Err() != nil {
		failed = fmt.Errorf("line %d: %w", number, errLongMessage)
	}
	return p.published, failed
}

// plainLines reports whether the first bytes that arrive are UTF-8 with a line feed. Such
// input needs no intake, which would wait for more of a slow pipe.
func plainLines(r *bufio.Reader) bool {
	if _, err := r.Peek(1); err != nil {
		return false
	}
	start, _ := r.Peek(r.Buffered()) // These bytes are there.
	line, _, whole := bytes.Cut(start, []byte("\n"))
	return whole && utf8.Valid(line) && !bytes.ContainsRune(start, 0) && !bytes.ContainsRune(bytes.TrimRight(line, "\r"), '\r')
}

type readFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func withData(data []byte) Message {
	if utf8.Valid(data) {
		return Message{Data: new(string(data))}
	}
	return Message{Data64: bytes.Clone(data)}
}

func (p *Publish) complete(m Message) Message {
	if m.Fields == nil {
		m.Fields = p.Fields
	} else {
		maps.Copy(m.Fields, p.Fields)
	}
	m.ID = ""
	return m
}

func (p *Publish) add(ctx context.Context, line []byte, number int) error {
	if len(bytes.Trim(line, " \t")) == 0 {
		return nil
	}
	m, err := p.parse(line)
	if err != nil {
		return errors.Join(p.flush(ctx), fmt.Errorf("line %d: %w", number, err))
	}
	if len(p.batch) == 0 {
		p.first = number
	}
	p.batch = append(p.batch, p.complete(m))
	p.last = number
	if len(p.batch) >= batchLinesMax || len(line) >= readBytes {
		return p.flush(ctx)
	}
	return nil
}

func (p *Publish) parse(line []byte) (m Message, err error) {
	if !p.JSON {
		return withData(line), nil
	}
	if !utf8.Valid(line) { // JSON would replace those bytes without a word.
		return m, errors.New("it is not UTF-8: put other bytes into data64")
	}
	var given struct {
		ID       string            `json:"id"`
		Data     *strict.Text      `json:"data"`
		Data64   []byte            `json:"data64"`
		Fields   map[string]string `json:"fields"`
		Fields64 [][][]byte        `json:"fields64"`
	}
	if err := strict.Decode(line, &given); err != nil {
		return m, fmt.Errorf(`a line must be one JSON object, such as {"data":"text"}: %w`, err)
	}
	m = Message{Data: (*string)(given.Data), Data64: given.Data64, Fields: given.Fields, Fields64: given.Fields64}
	return m, strict.CheckRepeats(line)
}

func (p *Publish) flush(ctx context.Context) error {
	if len(p.batch) == 0 {
		return nil
	}
	ids, err := p.send(ctx, p.batch)
	p.batch = p.batch[:0]
	p.published += len(ids)
	refusal, refused := errors.AsType[*Refusal](err)
	switch {
	case err == nil:
		return nil
	case refused && (refusal.Status < 500 || refusal.Status == http.StatusInsufficientStorage):
		return fmt.Errorf("nothing is published from line %d on: %w", p.first, err)
	}
	return fmt.Errorf("lines %d to %d may be published, and no later ones are: %w", p.first, p.last, err)
}

// send publishes all messages or none, and returns their ids. It waits out a rate limit.
func (p *Publish) send(ctx context.Context, messages []Message) ([]string, error) {
	body, err := json.Marshal(map[string][]Message{"messages": messages})
	if err != nil {
		return nil, err
	}
	var answer struct{ IDs []string }
	limited := p.Client.retry(ctx, func() error {
		err = p.Client.Call(ctx, http.MethodPost, p.Client.TopicPath()+"/batch", bytes.NewReader(body), &answer)
		if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.Status == http.StatusTooManyRequests {
			return err
		}
		return nil
	})
	if limited != nil || err != nil {
		return nil, err
	}
	if len(answer.IDs) != len(messages) {
		return nil, fmt.Errorf("%s returned %d ids for %d messages", p.Client.Server, len(answer.IDs), len(messages))
	}
	return answer.IDs, nil
}
