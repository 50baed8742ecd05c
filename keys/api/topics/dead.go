package topics

import (
	"errors"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/keys/redisdb"
)

func (r *request) messageID() (redisdb.MessageID, error) {
	text, _ := r.UserValue("id").(string)
	return parseID(text)
}

// deleteMessage succeeds too if the message is gone, so that a client can retry.
func (h *Handler) deleteMessage(r *request) error {
	id, err := r.messageID()
	if err != nil {
		return err
	}
	return h.remove(r, func(t redisdb.Topic) error {
		if err := t.Remove(id); !errors.Is(err, redisdb.ErrNoMessage) {
			return err
		}
		return nil
	})
}

// revive publishes a dead letter again and removes it. So a repeated request publishes nothing.
func (h *Handler) revive(r *request) error {
	id, err := r.messageID()
	if err != nil {
		return err
	}
	var original string
	var revived redisdb.MessageID
	err = h.broker.Add(h.life, r.topic, func(t redisdb.Topic) (err error) {
		original, revived, err = t.Revive(id)
		return err
	})
	if err != nil {
		if original != "" { // The refusal is about the topic that was to get the message.
			r.topic = original
		}
		return err
	}
	h.published.Inc()
	return r.answer(fasthttp.StatusCreated, map[string]string{"topic": original, "id": revived.String()})
}
