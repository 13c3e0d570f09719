// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Key is the HMAC key with which a host hashes secrets.
type Key [32]byte

// encodingVersion prefixes every hash. Changing the attributes or their encoding requires a new version, which reruns
// every step on every host. testdata/hashes pins the encoding.
const encodingVersion = "1"

// hmacPrefix starts the attribute that represents a secret. It is followed by the HMAC, or by unknownSum, which is not
// a valid sum, if the secret is unknown.
const (
	hmacPrefix = "hmac-sha256:"
	unknownSum = "unknown"
)

// maxShown is the maximum length of a value that appears verbatim in records and plans.
const maxShown = 80

// attributes returns the attributes that determine the effect of a step, by name, in the form used in records and
// plans. Timeouts, retries, pauses, nodes and Then are excluded, because they only control when and how often the step
// runs. An unknown secret is assumed to equal the one in before, the attributes of the previous run.
func (s *Step) attributes(key Key, before map[string]string) map[string]string {
	a := map[string]string{}
	put := func(name, value string) { // omits empty values, so that adding an attribute changes no hash
		if value != "" {
			a[name] = shownAgain(value, before[name])
		}
	}
	vars := func(prefix string, values map[string]Value) {
		for name, v := range values {
			switch was := before[prefix+name]; {
			case v.unknown != "" && strings.HasPrefix(was, hmacPrefix):
				a[prefix+name] = was
			case v.unknown != "":
				a[prefix+name] = hmacPrefix + unknownSum
			case v.secret:
				a[prefix+name] = hmacPrefix + key.sum(s.Name, prefix+name, v.text)
			default:
				a[prefix+name] = shownAgain(v.text, was)
			}
		}
	}
	put("sha256", s.SHA256)
	if f := s.File; f != nil {
		a["kind"] = "file"
		put("path", f.Path)
		switch {
		case f.Template != "":
			a["template"] = digest(f.Template)
		case f.Source == "":
			a["content"] = digest(f.Content)
		}
		vars("vars.", f.Vars)
		put("owner", f.Owner)
		put("group", f.Group)
		put("mode", fmt.Sprintf("%04o", f.mode()))
	}
	if sh := s.Shell; sh != nil {
		a["kind"] = "shell"
		if len(sh.Scripts) == 0 {
			a["script"] = digest(sh.text())
		}
		put("interpreter", strings.Join(sh.Interpreter, "\x00"))
		vars("env.", sh.Env)
		put("user", sh.User)
		put("dir", sh.Dir)
		codes := make([]string, 0, 1)
		for _, c := range sh.validExitCodes() {
			codes = append(codes, strconv.Itoa(c))
		}
		put("valid_exit_codes", strings.Join(codes, ","))
	}
	return a
}

// hash returns the hash of a step with these attributes: "1:" and 64 hexadecimal digits.
func hash(attributes map[string]string) string {
	h := sha256.New()
	_, _ = h.Write(canonical(attributes)) // never fails
	return encodingVersion + ":" + hex.EncodeToString(h.Sum(nil))
}

// canonical returns the input of the hash: a version line, then each name and value, sorted by name. Netstrings make
// the encoding unambiguous.
//
//	holdfast step 1\n
//	4:kind,4:file,7:content,71:sha256:…, …
func canonical(attributes map[string]string) []byte {
	b := []byte("holdfast step " + encodingVersion + "\n")
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		for _, s := range []string{name, attributes[name]} {
			b = strconv.AppendInt(b, int64(len(s)), 10)
			b = append(b, ':')
			b = append(b, s...)
			b = append(b, ',')
		}
	}
	return b
}

// shown returns a value in the form used in records and plans. Long or unprintable values are replaced with their
// digest. So are values that look like a digest, so that they cannot be confused with the digest of another value.
func shown(value string) string {
	odd := func(r rune) bool { return !unicode.IsPrint(r) }
	if len(value) > maxShown || !utf8.ValidString(value) || strings.ContainsFunc(value, odd) ||
		strings.HasPrefix(value, "sha256:") || strings.HasPrefix(value, hmacPrefix) {
		return digest(value)
	}
	return value
}

// shownAgain is like shown, but keeps the digest that the previous run recorded for the same value. Each version of
// Unicode makes more characters printable, which must not change the hash of a step.
func shownAgain(value, was string) string {
	if was == digest(value) {
		return was
	}
	return shown(value)
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return "sha256:" + hex.EncodeToString(sum[:])
}

// sum returns the HMAC of its arguments. Callers include the location of a secret, so that equal secrets have different
// sums.
func (k Key) sum(place ...string) string {
	m := hmac.New(sha256.New, k[:])
	for _, s := range place {
		fmt.Fprintf(m, "%d:%s,", len(s), s)
	}
	return hex.EncodeToString(m.Sum(nil))
}
