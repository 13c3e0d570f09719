// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/http"
	"strings"
)

// A head starts a request or a response.
//
//	┌──────┬────────┬────────────┬───────┬────────┬──────┬────────┬──────┬───────┬───
//	│ size │ status │ length + 1 │ count │ method │ host │ target │ name │ value │ …
//	└──────┴────────┴────────────┴───────┴────────┴──────┴────────┴──────┴───────┴───
//
// size has 4 bytes, little-endian, and covers the rest. The other numbers are uvarints. A text is its length followed by its bytes.
// count is the number of names.
type head struct {
	status               int    // of a response
	method, host, target string // of a request
	length               int64  // of the body; -1 if it is unknown
	header               http.Header
}

const (
	// MaxHeadBytes limits the encoded method, target and headers of a request, and the headers of a response.
	MaxHeadBytes = 132 << 10
	// FieldOverhead limits the number of headers to MaxHeadBytes/FieldOverhead, because each occupies more memory than its text.
	FieldOverhead = 32

	maxStatus = 999
)

var errHead = fmt.Errorf("%w: a head is malformed", errProtocol)

// appendTo appends the encoded head. It omits a header that HTTP does not allow.
func (h *head) appendTo(b []byte) []byte {
	count := 0
	fields := newBuffer()
	defer fields.recycle()
	for name, values := range h.header {
		for _, value := range values {
			if validField(name, value) {
				count++
				fields.bytes = appendText(appendText(fields.bytes, name), value)
			}
		}
	}
	start := len(b)
	b = append(b, 0, 0, 0, 0)
	b = binary.AppendUvarint(b, uint64(h.status))
	b = binary.AppendUvarint(b, uint64(h.length+1))
	b = binary.AppendUvarint(b, uint64(count))
	b = appendText(appendText(appendText(b, h.method), h.host), h.target)
	b = append(b, fields.bytes...)
	binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// cutHead decodes the head of a payload, and returns what follows it. The head does not alias the payload.
func cutHead(payload []byte) (h head, body []byte, err error) {
	if len(payload) < 4 {
		return head{}, nil, errHead
	}
	size, payload := binary.LittleEndian.Uint32(payload), payload[4:]
	if size > MaxHeadBytes || int(size) > len(payload) {
		return head{}, nil, errHead
	}
	d := decoder{bytes: payload[:size], copied: string(payload[:size])}
	h.status = int(d.number(maxStatus))
	h.length = int64(d.number(math.MaxInt64)) - 1
	values := make([]string, d.number(MaxHeadBytes/FieldOverhead)) // one array for all names
	h.method = d.text()
	h.host = d.text()
	h.target = d.text()
	h.header = make(http.Header, min(len(values), 32))
	for i := range values {
		name := d.text()
		values[i] = d.text()
		if !validField(name, values[i]) {
			return head{}, nil, errHead
		}
		name = http.CanonicalHeaderKey(name)
		if earlier := h.header[name]; earlier != nil {
			h.header[name] = append(earlier, values[i])
		} else {
			h.header[name] = values[i : i+1 : i+1]
		}
	}
	if d.failed || d.at != len(d.bytes) {
		return head{}, nil, errHead
	}
	return h, payload[size:], nil
}

// A decoder reads the fields of a head. One that is invalid reads as zero, and sets failed.
type decoder struct {
	bytes  []byte
	copied string // the same bytes, which all texts share
	at     int
	failed bool
}

func (d *decoder) number(limit uint64) uint64 {
	value, n := binary.Uvarint(d.bytes[d.at:])
	if n <= 0 || value > limit {
		d.failed = true
		return 0
	}
	d.at += n
	return value
}

func (d *decoder) text() string {
	n := int(d.number(MaxHeadBytes))
	if n > len(d.bytes)-d.at {
		d.failed = true
		return ""
	}
	d.at += n
	return d.copied[d.at-n : d.at]
}

// ValidHeader reports whether HTTP allows all names and values. A Client sends no other request.
func ValidHeader(header http.Header) bool {
	for name, values := range header {
		for _, value := range values {
			if !validField(name, value) {
				return false
			}
		}
	}
	return true
}

// validField applies the rules of RFC 9110, so that a header stays one header when it is passed on as HTTP/1.1.
func validField(name, value string) bool {
	for i := range len(value) {
		if c := value[i]; (c < ' ' && c != '\t') || c == 0x7f {
			return false
		}
	}
	return isToken(name)
}

func isToken(text string) bool {
	for i := range len(text) {
		c := text[i]
		alphanumeric := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9')
		if !alphanumeric && strings.IndexByte("-!#$%&'*+.^_`|~", c) < 0 {
			return false
		}
	}
	return text != ""
}
