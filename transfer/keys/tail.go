package keys

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	tailPage = 1000
	// tailWait is how long the server holds a poll. It is below silenceMax.
	tailWait = 20 * time.Second
)

// Message is one of a topic. Bytes that are not UTF-8 are in the fields that end in 64.
type Message struct {
	ID       string            `json:"id,omitempty"`
	Data     *string           `json:"data,omitempty"`
	Data64   []byte            `json:"data64,omitempty"`
	Fields   map[string]string `json:"fields,omitempty"`
	Fields64 [][][]byte        `json:"fields64,omitempty"`
}

// Bytes returns the message's data.
func (m Message) Bytes() []byte {
	if m.Data != nil {
		return []byte(*m.Data)
	}
	return m.Data64
}

// TopicPath returns the path of the topic that Space names.
func (c *Client) TopicPath() string { return "/kv/topics/" + url.PathEscape(c.Space) }

// Tail reads a topic without a group. All fields but Back, Follow and Limit have to be set.
type Tail struct {
	Client *Client
	// After is start, end or the id of a message.
	After string
	// Back begins so many messages before After.
	Back int
	// Follow waits for new messages at the end of the topic.
	Follow bool
	// Limit is the number of messages after which Run returns, or 0.
	Limit int
	// Message gets each message. Its error ends the tail.
	Message func(Message) error
	// Empty is called if there is no message at first, Missed when messages were removed
	// unread, and Lost with the reason before each new connection.
	Empty, Missed func()
	Lost          func(error)
}

type tailAnswer struct {
	Messages []Message
	Next     string
	Missed   bool
}

// Run returns when ctx ends, the messages are read, the first request fails, or the topic is gone.
func (t *Tail) Run(ctx context.Context) error {
	place, seen := "after="+url.QueryEscape(t.After), 0
	if t.Back > 0 {
		place += "&back=" + strconv.Itoa(t.Back)
	}
	var wait time.Duration // The first request returns at once, with the id that end stands for.
	for first := true; ; first = false {
		page, err := t.poll(ctx, place, wait)
		if err != nil {
			refusal, refused := errors.AsType[*Refusal](err)
			if first || !t.Follow || ctx.Err() != nil || refused && refusal.Status < 500 && !refusal.passes() {
				return err
			}
			t.Lost(err)
			sleep.For(ctx, reconnectPause)
			continue
		}
		if first && len(page.Messages) == 0 {
			t.Empty()
		}
		if page.Missed {
			t.Missed()
		}
		for _, m := range page.Messages {
			seen++
			if err := t.Message(m); err != nil || seen == t.Limit {
				return err
			}
		}
		place = "after=" + url.QueryEscape(page.Next)
		switch {
		case t.Follow:
			wait = tailWait
		case len(page.Messages) == 0:
			return nil
		}
	}
}

func (t *Tail) poll(ctx context.Context, place string, wait time.Duration) (page tailAnswer, err error) {
	path := fmt.Sprintf("%s/messages?limit=%d&wait=%s&%s", t.Client.TopicPath(), tailPage, wait, place)
	if wait == 0 {
		err = t.Client.Read(ctx, path, &page)
		return page, err
	}
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	err = t.Client.Call(ctx, http.MethodGet, path, nil, &page)
	return page, err
}
