// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package textfile

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
)

type node struct {
	Name   string            `json:"name"`
	Port   int               `json:"port,omitempty"`
	Voter  *bool             `json:"voter"`
	Stores []store           `json:"stores"`
	Labels map[string]string `json:"labels"`
	Paths  paths             `json:"paths"`
	Key    []byte            `json:"key"`
	Host   netip.Addr        `json:"host"`
	Hidden int               `json:"-"`
	base
}

type base struct {
	Version uint8 `json:"version"`
}

type store struct {
	Path string `json:"path"`
}

// paths is a type with its own unmarshaler.
type paths []string

func (p *paths) UnmarshalJSON(b []byte) error {
	if string(b) != `"/a"` {
		return errors.New("json: *textfile.paths")
	}
	*p = paths{"/a"}
	return nil
}

const good = `{"name": "é", "port": 8300,
 "voter": null, "stores": [{"path": "/d"}], "labels": {"k": "v"}, "paths": "/a", "version": 1, "key": "aGk=", "host": "10.0.0.1"}`

var want = node{Name: "é", Port: 8300, Stores: []store{{"/d"}}, Labels: map[string]string{"k": "v"}, Paths: paths{"/a"}, Key: []byte("hi"), Host: netip.MustParseAddr("10.0.0.1"), base: base{1}}

func wide(text string, order binary.ByteOrder) string {
	b := []byte{}
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		b = append(b, 0, 0)
		order.PutUint16(b[len(b)-2:], unit)
	}
	return string(b)
}

// TestSaved checks that a file decodes to the same value in every supported encoding and line ending.
func TestSaved(t *testing.T) {
	for name, text := range map[string]string{
		"plain": good, "mark": "\ufeff" + good, "Windows": "\ufeff" + strings.ReplaceAll(good, "\n", "\r\n") + "\r\n\r\n", "blank lines": "\n\n" + good + "\n \n",
		"PowerShell": wide(strings.ReplaceAll(good, "\n", "\r\n"), binary.LittleEndian), "UTF-16BE": wide(good, binary.BigEndian),
	} {
		path := filepath.Join(t.TempDir(), "node.json")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		b, err := Read(path, 1000)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var got node
		if _, err := Decode(b, &got); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(node{}), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestText checks that invalid text is reported with its position, and that the size limit is enforced.
func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"a\r\nb\rc":                   "a\nb\nc",
		"\ufeff":                      "",
		"a\né\xe9":                    "line 2, column 2: this is not UTF-8 text: save the file as UTF-8",
		"a\x00b\x00":                  "line 1, column 2: this is not UTF-8 text: save the file as UTF-8",
		"\xff\xfea":                   "line 1, column 1: this is not UTF-8 text: save the file as UTF-8",
		wide("x", binary.BigEndian):   "x",
		wide("🦭\n", binary.BigEndian): "🦭\n",
	} {
		got, err := Text([]byte(text))
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	path := filepath.Join(t.TempDir(), "x")
	if err := os.WriteFile(path, []byte("ab\xff"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path, 2); err == nil || !strings.Contains(err.Error(), "is larger than 2 bytes") {
		t.Error(err)
	}
	_, err := Read(path, 3)
	if e, ok := errors.AsType[*Error](err); !ok || e.File != path || e.Line != 1 || e.Column != 3 {
		t.Error(err)
	}
	if _, err := Read(path+"none", 3); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

// TestWrong checks the message and position of each kind of error.
func TestWrong(t *testing.T) {
	for text, want := range map[string]string{
		"":                                      "n.json:1:1: it is empty",
		"\n":                                    "n.json:1:1: it is empty",
		`[]`:                                    "n.json:1:1: this is a list, but must be an object: {…}",
		"{\n \"name\": \"é\", \"port\": \"1\"}": "n.json:2:23: port: this is a string, but must be a whole number without quotes",
		`{"port": 1.5}`:                         "n.json:1:10: port: this is a number, but must be a whole number without quotes",
		`{"version": -1}`:                       "n.json:1:13: version: this is a number, but must be a non-negative whole number without quotes",
		`{"name": 1}`:                           "n.json:1:10: name: this is a number, but must be a string in double quotes",
		`{"voter": "yes"}`:                      "n.json:1:11: voter: this is a string, but must be true or false",
		`{"stores": {}}`:                        "n.json:1:12: stores: this is an object, but must be a list: […]",
		`{"stores": ["/d"]}`:                    "n.json:1:13: stores.0: this is a string, but must be an object: {…}",
		`{"labels": {"k": true}}`:               "n.json:1:18: labels.k: this is true or false, but must be a string in double quotes",
		`{"paths": 1}`:                          "n.json:1:11: paths: unexpected input",
		`{"key": 1}`:                            "n.json:1:9: key: this is a number, but must be a base64 string",
		`{"host": "x"}`:                         "n.json:1:10: host: unexpected input",
		`{"nam": "a"}`:                          "n.json:1:2: nam: unknown field: did you mean name?",
		`{"Hidden": 1}`:                         "n.json:1:2: Hidden: unknown field: valid fields are name, port, voter, stores, labels, paths, key, host, version",
		`{"stores": [{"pth": "/"}]}`:            "n.json:1:14: stores.0.pth: unknown field: did you mean path?",
		"{\"stores\": [{\"path\": \"a\",\n\"path\": \"b\"}]}": "n.json:2:1: stores.0.path: specified twice, first on line 1",
		"{\"name\": \"a\", // mine\n}":                        "n.json:1:15: JSON does not allow comments: remove it",
		"# mine\n{}":                                          "n.json:1:1: JSON does not allow comments: remove it",
		`{"name": "a",}`:                                      "n.json:1:14: trailing comma before }",
		`{"stores": [1,]}`:                                    "n.json:1:15: trailing comma before ]",
		"{\"name\": \"a\"\n \"port\": 1}":                     "n.json:2:2: a comma or } is missing before \"",
		`{"stores": [1 2]}`:                                   "n.json:1:15: a comma or ] is missing before 2",
		`{"name" "a"}`:                                        "n.json:1:9: a colon is missing before \"",
		`{name: "a"}`:                                         "n.json:1:2: expected a field name in double quotes, not n",
		`{'name': "a"}`:                                       `n.json:1:2: ' is not a JSON quotation mark: write "`,
		`{“name”: "a"}`:                                       `n.json:1:2: “ is not a JSON quotation mark: write "`,
		"{\u00a0\"name\": 1}":                                 "n.json:1:2: expected a field name in double quotes, not U+00A0",
		`{"name": a}`:                                         "n.json:1:10: expected a value, not a: strings need double quotes",
		`{"name": "C:\data"}`:                                 `n.json:1:14: \d is not a valid escape sequence: write \\ for a backslash`,
		"{\"name\": \"a\n\"}":                                 `n.json:1:12: a string must end on the line where it starts: close its quotes, or write \n and \t`,
		`{"name": "C:\users"}`:                                `n.json:1:14: \u must be followed by four hexadecimal digits`,
		`{"name": "\u12"}`:                                    `n.json:1:12: \u must be followed by four hexadecimal digits`,
		`{"name": "\ä"}`:                                      `n.json:1:12: \ä is not a valid escape sequence: write \\ for a backslash`,
		`{"voter": True}`:                                     "n.json:1:11: expected a value, not T: strings need double quotes",
		`{"voter": tRUE}`:                                     "n.json:1:12: write true, false or null, in lower case",
		`{"port": 01}`:                                        "n.json:1:11: a comma or } is missing before 1",
		`{"port": 1.}`:                                        "n.json:1:12: invalid number",
		"{\"name\": \"a\"\n\n":                                "n.json:1:13: the input ends in the middle of a value",
		`{} {}`:                                               "n.json:1:4: unexpected { after the end of the value",
		strings.Repeat("[", 60) + strings.Repeat("]", 60):   "n.json:1:52: values are nested too deeply",
		strings.Repeat("[", 2e4) + strings.Repeat("]", 2e4): "n.json:1:10001: values are nested too deeply",
	} {
		_, err := Decode([]byte(text), &node{})
		if err = In("n.json", err); err == nil || err.Error() != want {
			t.Errorf("%.80q\n got %v\nwant %s", text, err, want)
		}
	}
}

func TestIsJSON(t *testing.T) {
	for text, want := range map[string]bool{"{": true, "\n # {\n// x\n\t{}": true, "": false, "# {": false, "a = {}": false, "/ {": false, "[{": false} {
		if IsJSON([]byte(text)) != want {
			t.Errorf("%q: %v", text, !want)
		}
	}
}

func TestFind(t *testing.T) {
	v, err := ParseJSON([]byte("{\"servers\": [\n{\"name\": \"a\",\n\"address\": 1}],\n\"log\": {}}"))
	if err != nil {
		t.Fatal(err)
	}
	for field, line := range map[string]int{"servers": 1, "servers.0": 2, "servers.a.address": 3, "servers.0.address": 3, "servers.a.voter": 2, "servers.b": 1, "log.level": 4, "none": 1} {
		if got, _ := v.Find(field); got.Line != line {
			t.Errorf("%s: line %d, want %d", field, got.Line, line)
		}
	}
}

// FuzzDecode checks that every error has a message and a position.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{good, "", `{"a": [1, {"b": "\u00e9"}]}`, `{"name":"a","name":"b"}`, "\xff\xfe{\x00}\x00", "{\"a\":\n\n'x'}"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		text, err := Text(b)
		if err == nil {
			_, err = Decode(text, &node{})
		}
		if err == nil {
			return
		}
		e, ok := errors.AsType[*Error](err)
		if !ok || e.Line < 1 || e.Column < 1 || e.What == "" {
			t.Errorf("%T %v", err, err)
		}
	})
}
