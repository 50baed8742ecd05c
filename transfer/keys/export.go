package keys

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// partBytes is how much of a large value one line holds.
const partBytes = 1 << 20

// part is a line that follows the row of a large value.
type part struct {
	Part64 []byte `json:"part64"`
}

// exportedRow is the line of a key.
type exportedRow struct {
	Row
	TTL string `json:"ttl,omitempty"`
}

// Export writes the keys with a prefix as JSON lines. It returns their number, and what
// Scan has not shown. Each page of keys shows one moment, the whole export does not.
func (c *Client) Export(ctx context.Context, prefix string, to io.Writer) (count int, missing Missing, err error) {
	source, err := c.treatment(ctx)
	if err != nil {
		return 0, missing, err
	}
	buffered := bufio.NewWriter(to)
	lines := json.NewEncoder(buffered)
	lines.SetEscapeHTML(false)
	write := func(row Row) error {
		line := exportedRow{Row: row}
		if row.Expires == "" && source.ttl != "" { // else an import under this policy would give it the ttl
			line.TTL = Never
		}
		return lines.Encode(line)
	}
	visit := func(row Row) error {
		row.ETag = ""
		if row.Value != nil || row.Value64 != nil || row.types() > 0 {
			count++
			return write(row)
		}
		err := c.retry(ctx, func() error { return c.exportLarge(ctx, row, write, lines) })
		if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.Status == http.StatusNotFound {
			return nil // it was deleted meanwhile
		}
		if err != nil {
			return fmt.Errorf("export %q: %w", row.Name(), err)
		}
		count++
		return nil
	}
	if source.replicated {
		missing, err = c.scan(ctx, prefix, "values=true&collections=true", visit)
	} else {
		missing, err = c.Scan(ctx, prefix, true, visit)
	}
	return count, missing, errors.Join(err, buffered.Flush())
}

func (c *Client) exportLarge(ctx context.Context, row Row, write func(Row) error, lines *json.Encoder) error {
	response, err := c.Get(ctx, row.Name())
	if err != nil {
		return err
	}
	defer response.Body.Close()
	row.Size, row.Expires, row.ContentType = response.ContentLength, response.Header.Get("Varve-Expires"), response.Header.Get("Content-Type")
	if row.Size < 0 {
		return errors.New("the response does not give the value's size")
	}
	if row.Size == 0 { // it was replaced meanwhile
		row.Value = new("")
	}
	if err := write(row); err != nil {
		return err
	}
	buffer := make([]byte, partBytes)
	for left := row.Size; left > 0; left -= partBytes {
		some := buffer[:min(left, partBytes)]
		if _, err := io.ReadFull(response.Body, some); err != nil {
			return err
		}
		if err := lines.Encode(part{some}); err != nil {
			return err
		}
	}
	return nil
}
