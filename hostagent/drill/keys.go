// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drill

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	keyRoot   = "holdfast-drill/"
	valueSize = 256

	verifyBound = time.Minute            // for a node to catch up and be read
	verifyPause = 200 * time.Millisecond // before a node is read again
)

// keys generates the keys of one drill. Each key is written once, with a value derived from its name.
type keys struct{ prefix string }

func newKeys() keys { return keys{keyRoot + strings.ToLower(rand.Text()[:10]) + "/"} }

func (k keys) of(client int) string       { return fmt.Sprintf("%s%d/", k.prefix, client) }
func (k keys) key(client, seq int) string { return fmt.Sprintf("%s%08d", k.of(client), seq) }

func value(key string) []byte {
	sum := sha256.Sum256([]byte(key))
	return bytes.Repeat([]byte(hex.EncodeToString(sum[:])), valueSize/64)
}

// list reads the keys under a prefix from one node's local state.
type list func(ctx context.Context, prefix string) ([]api.KVPair, error)

// verify reads the acknowledged writes from one node, retrying until none is missing or verifyBound expires, and stores
// the outcome in n.
func (k keys) verify(ctx context.Context, read list, acknowledged map[int][]pace.Op, n *NodeResult) {
	ctx, cancel := context.WithTimeout(ctx, verifyBound)
	defer cancel()
	for {
		found, err := k.check(ctx, read, acknowledged)
		if err == nil {
			n.Keys, n.Missing, n.Wrong, n.Twice, n.Error = found.Keys, found.Missing, found.Wrong, found.Twice, ""
		} else if n.Error == "" && n.Keys == 0 { // an earlier result is more informative
			n.Error = err.Error()
		}
		if err == nil && found.Missing == 0 || !retry.Sleep(ctx, verifyPause) {
			return
		}
	}
}

func (k keys) check(ctx context.Context, read list, acknowledged map[int][]pace.Op) (NodeResult, error) {
	var n NodeResult
	for client, ops := range acknowledged {
		pairs, err := read(ctx, k.of(client))
		if err != nil {
			return n, err
		}
		there := make(map[string]api.KVPair, len(pairs))
		for _, p := range pairs {
			there[p.Key] = p
		}
		for _, o := range ops {
			key := k.key(client, o.Seq)
			p, ok := there[key]
			switch {
			case !ok:
				n.Missing++
			case !bytes.Equal(p.Value, value(key)):
				n.Wrong++
			case p.CreateIndex != p.ModifyIndex:
				n.Twice++
			default:
				n.Keys++
			}
		}
	}
	return n, nil
}

// byClient groups the acknowledged operations by client.
func byClient(ops []pace.Op) map[int][]pace.Op {
	out := map[int][]pace.Op{}
	for _, o := range ops {
		if o.Err == nil {
			out[o.Client] = append(out[o.Client], o)
		}
	}
	return out
}
