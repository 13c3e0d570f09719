// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/binary"
	"math/big"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/serf/serf"
)

// A server signs its events with a key that it generates at each start, and that the other nodes learn from its Statement. The seal is
// the last field of the event's JSON object. It is in base64:
//
//	 0            32           40
//	┌────────────┬────────────┬───────────┐
//	│ public key │ number     │ signature │   of the number, the event's name, and the object up to the seal
//	│ Ed25519    │ 8, LE      │ 64        │
//	└────────────┴────────────┴───────────┘
const (
	sealStart = `,"seal":"`
	sealEnd   = `"}`
	sealSize  = ed25519.PublicKeySize + 8 + ed25519.SignatureSize
	// signerTag holds the public key of a server that signs its events.
	signerTag = "event_key"

	// eventLifetime is how long an event waits for the statement of its server, and how old an event a new member accepts.
	eventLifetime = 30 * time.Second
	// maxHeld limits the events that wait for a statement.
	maxHeld = 256
	// replayWindow is by how many events of the same server an event may be overtaken.
	replayWindow = 4096
)

func signedText(number uint64, name string, body []byte) []byte {
	b := binary.LittleEndian.AppendUint64(nil, number)
	b = binary.AppendUvarint(b, uint64(len(name)))
	return append(append(b, name...), body...)
}

// A signer seals this node's events. It is safe for concurrent use.
type signer struct {
	key    ed25519.PrivateKey
	public ed25519.PublicKey

	mu struct {
		sync.Mutex
		number uint64      // of the last event
		recent []time.Time // of the events within eventLifetime
	}
}

func newSigner() *signer {
	s := &signer{}
	s.public, s.key, _ = ed25519.GenerateKey(nil) // crypto/rand does not fail
	return s
}

func (s *signer) tag() string { return base64.RawStdEncoding.EncodeToString(s.public) }

// floor returns the number of the last event that is older than eventLifetime.
func (s *signer) floor(now time.Time) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expireLocked(now)
	return s.mu.number - uint64(len(s.mu.recent))
}

func (s *signer) expireLocked(now time.Time) {
	for len(s.mu.recent) > 0 && now.Sub(s.mu.recent[0]) > eventLifetime {
		s.mu.recent = s.mu.recent[1:]
	}
}

// seal adds the seal to a JSON object that has at least one field.
func (s *signer) seal(name string, object []byte, now time.Time) []byte {
	s.mu.Lock()
	s.expireLocked(now)
	s.mu.number++
	s.mu.recent = append(s.mu.recent, now)
	number := s.mu.number
	s.mu.Unlock()
	body := object[:len(object)-1]
	seal := slices.Concat([]byte(s.public), binary.LittleEndian.AppendUint64(nil, number), ed25519.Sign(s.key, signedText(number, name, body)))
	return slices.Concat(body, []byte(sealStart), base64.RawStdEncoding.AppendEncode(nil, seal), []byte(sealEnd))
}

// openSeal returns the signer's tag and the number of an event. The tag is empty unless the event has a valid signature.
func openSeal(name string, payload []byte) (tag string, number uint64) {
	rest, closed := bytes.CutSuffix(payload, []byte(sealEnd))
	signed, encoded, opened := bytes.CutLast(rest, []byte(sealStart))
	if !closed || !opened {
		return "", 0
	}
	seal, err := base64.RawStdEncoding.AppendDecode(nil, encoded)
	if err != nil || len(seal) != sealSize {
		return "", 0
	}
	public, signature := seal[:ed25519.PublicKeySize], seal[ed25519.PublicKeySize+8:]
	number = binary.LittleEndian.Uint64(seal[ed25519.PublicKeySize:])
	if !ed25519.Verify(public, signedText(number, name, signed), signature) {
		return "", 0
	}
	return base64.RawStdEncoding.EncodeToString(public), number
}

// A verifier decides which events are delivered. Only Pool.listen uses it.
type verifier struct {
	sources map[string]*source // by the server's name
	held    []heldEvent
}

// A source is one process of a server that signs its events.
type source struct {
	tag   string
	floor uint64  // events up to this number are not delivered
	seen  big.Int // a bit for each event above floor, which is set once that was delivered
}

type heldEvent struct {
	serf.UserEvent
	tag     string
	number  uint64
	expires time.Time
}

// trust records the statement of a server.
func (v *verifier) trust(server string, s *Statement) {
	tag := s.Tags[signerTag]
	if old := v.sources[server]; tag == "" || old != nil && old.tag == tag {
		return
	}
	if v.sources == nil {
		v.sources = map[string]*source{}
	}
	v.sources[server] = &source{tag: tag, floor: s.EventFloor}
}

// add queues an event for the next release, unless it has no valid signature.
func (v *verifier) add(u *serf.UserEvent, now time.Time) {
	tag, number := openSeal(u.Name, u.Payload)
	if tag == "" {
		return
	}
	if len(v.held) == maxHeld {
		v.held = slices.Delete(v.held, 0, 1)
	}
	v.held = append(v.held, heldEvent{*u, tag, number, now.Add(eventLifetime)})
}

// release returns the events to deliver. It keeps those that a later statement may justify, and drops the others.
func (v *verifier) release(now time.Time) (deliver []serf.UserEvent) {
	v.held = slices.DeleteFunc(v.held, func(e heldEvent) bool {
		for _, s := range v.sources {
			if s.tag == e.tag {
				if s.first(e.number) {
					deliver = append(deliver, e.UserEvent)
				}
				return true
			}
		}
		return now.After(e.expires)
	})
	return deliver
}

// first reports whether an event has not been delivered yet, and records it. Any member can broadcast a signed event again.
func (s *source) first(number uint64) bool {
	if number <= s.floor {
		return false
	}
	offset := number - s.floor - 1
	if offset > replayWindow {
		s.seen.Rsh(&s.seen, uint(min(offset-replayWindow, replayWindow+1)))
		s.floor += offset - replayWindow
	}
	bit := int(min(offset, replayWindow))
	if s.seen.Bit(bit) == 1 {
		return false
	}
	s.seen.SetBit(&s.seen, bit, 1)
	return true
}

// signs reports whether this node signs its events, which a server with TLS does.
func (p *Pool) signs() bool { return p.cfg.Trust != nil && !p.cfg.Trust.ServersOnly }

// broadcast sends a JSON object to all nodes.
func (p *Pool) broadcast(s *serf.Serf, name string, object []byte) error {
	if p.signs() {
		object = p.signer.seal(name, object, time.Now())
	}
	return s.UserEvent(name, object, false)
}

// receive delivers an event, if it is authentic. Only listen calls it.
func (p *Pool) receive(u *serf.UserEvent) {
	if p.cfg.Trust == nil {
		p.deliver(u)
		return
	}
	p.verifier.add(u, time.Now())
	p.releaseEvents()
}

func (p *Pool) releaseEvents() {
	if p.cfg.Trust == nil {
		return
	}
	if p.signs() { // a server is its own source
		p.verifier.trust(p.cfg.Node, &Statement{Tags: p.tags()})
	}
	for _, u := range p.verifier.release(time.Now()) {
		p.deliver(&u)
	}
}

func (p *Pool) deliver(u *serf.UserEvent) {
	p.events.add(u, &p.cfg)
	p.external.receive(u)
}
