// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consuldata_test

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata/consuldatatest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

func read(file []byte) (all []consuldata.Entry, err error) {
	err = consuldata.Read(bytes.NewReader(file), func(e consuldata.Entry) error {
		all = append(all, e)
		return nil
	})
	return all, err
}

func sample() []consuldata.Entry {
	return []consuldata.Entry{
		{Key: "a", Value: []byte("one")},
		{Key: "a/é <b>", Flags: 1 << 63, Value: []byte{0, 255, '\n'}},
		{Key: strings.Repeat("k", 512), Flags: 200, Value: bytes.Repeat([]byte("v"), 512<<10)},
		{Key: "empty", Value: []byte{}},
	}
}

func TestRead(t *testing.T) {
	var export bytes.Buffer
	if err := consuldata.Write(&export, sample()); err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string][]byte{
		"snapshot": consuldatatest.Snapshot(sample()...),
		"export":   export.Bytes(),
	} {
		got, err := read(file)
		if err != nil || !reflect.DeepEqual(sample(), got) {
			t.Errorf("%s: got error %v and %d keys, want the sample", name, err, len(got))
		}
	}
	if got, err := read([]byte("\xef\xbb\xbf[\r\n\t{\"key\": \"k\", \"flags\": 0, \"value\": \"dg==\", \"namespace\": \"default\"}\r\n]\r\n")); err != nil || len(got) != 1 || string(got[0].Value) != "v" {
		t.Errorf("saved by Windows: %v, %v", got, err)
	}
	if got, err := read([]byte("[]")); err != nil || len(got) != 0 {
		t.Errorf("empty export: %v, %v", got, err)
	}
}

func TestReadSnapshot(t *testing.T) {
	var unsupported []string
	file := consuldatatest.Snapshot(consuldata.Entry{Key: "k"}, consuldata.Entry{Key: strings.Repeat("k", 605)})
	s, err := consuldata.ReadSnapshot(bytes.NewReader(file), func(k *migrateproto.Key) error {
		unsupported = append(unsupported, k.Unsupported)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff([]string{"", "its name has 605 bytes, the limit is 512"}, unsupported); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff([]migrateproto.Agent{{Node: "n1", Services: []string{"web"}}}, s.Agents); d != "" || s.Index != 12426 || len(s.Objects) != 6 {
		t.Fatalf("%s%+v", d, s)
	}
	if _, ok := s.Tombstones["deleted"]; !ok || len(s.Tombstones) != 1 {
		t.Errorf("the tombstones are %v", s.Tombstones)
	}
	node, service, check, token := s.Objects[0], s.Objects[1], s.Objects[2], s.Objects[3]
	if node.Host.Meta["external-node"] != "true" || service.Service.Port != 5432 || string(check.Check.Definition) != `{"Interval":"10s","TCP":"db1:5432"}` {
		t.Errorf("%+v %+v %s", node.Host, service.Service, check.Check.Definition)
	}
	if token.Secret != consuldatatest.Secret || token.Token.CreateTime.Unix() != 1604593650 {
		t.Errorf("%+v", token.Token)
	}
}

func TestReadRefuses(t *testing.T) {
	whole := consuldatatest.Snapshot(sample()...)
	flipped := bytes.Clone(whole)
	flipped[len(flipped)-8] ^= 1 // in gzip's checksum
	state := func(b string) []byte { return consuldatatest.Archive([]byte("{}"), []byte(b)) }
	for name, tc := range map[string]struct {
		file []byte
		is   error
		says string
	}{
		"nothing":                 {nil, consuldata.ErrForeign, ""},
		"text":                    {[]byte("hello"), consuldata.ErrForeign, ""},
		"object":                  {[]byte(`{"key": "a"}`), consuldata.ErrForeign, ""},
		"cut export":              {[]byte("[\n{\"key\": \"a\", \"value\": \"\"},\n"), consuldata.ErrDamaged, "line 2: it is truncated"},
		"no base64":               {[]byte("[\n{\"key\": \"a\", \"value\": \"?\"}]"), consuldata.ErrDamaged, "line 2"},
		"no key":                  {[]byte(`[{"value": ""}]`), consuldata.ErrDamaged, "has no name"},
		"misspelled value":        {[]byte(`[{"key": "k", "val": "dg=="}]`), consuldata.ErrDamaged, `unknown field "val"`},
		"namespace":               {[]byte(`[{"key": "k", "value": "", "namespace": "team"}]`), consuldata.ErrNamespace, `line 1: there are no namespaces or admin partitions in Holdfast: key "k" belongs to Namespace "team"`},
		"namespace in a snapshot": {state("\x80\x02\x82\xa3Key\xa1k\xa9Namespace\xa4team"), consuldata.ErrNamespace, `"team"`},
		"more":                    {[]byte(`[] []`), consuldata.ErrDamaged, "unexpected data"},
		"long key":                {[]byte(`[{"key": "` + strings.Repeat("k", 513) + `"}]`), consuldata.ErrLimit, "has 513 bytes"},
		"large value":             {consuldatatest.Snapshot(consuldata.Entry{Key: "big", Value: make([]byte, 1<<20+1)}), consuldata.ErrLimit, `"big" has 1048577 bytes`},
		"cut snapshot":            {whole[:len(whole)-20], consuldata.ErrDamaged, "truncated"},
		"flipped bit":             {flipped, consuldata.ErrDamaged, ""},
		"Holdfast's":              {consuldatatest.Archive([]byte(`{"Format":"holdfast"}`), nil), consuldata.ErrHoldfast, ""},
		"half a value":            {state("\x80\x02\x81\xa3Ke"), consuldata.ErrDamaged, "is truncated within a value"},
		"a length of 4 GiB":       {state("\x80\x02\x81\xa5Value\xc6\xff\xff\xff\xffx"), consuldata.ErrDamaged, "is truncated within a value"},
		"a list of 4 G values":    {state("\x80\x07\xdd\xff\xff\xff\xff\x01"), consuldata.ErrDamaged, "is truncated within a value"},
		"no MessagePack":          {state("\xc1"), consuldata.ErrDamaged, "0xc1"},
	} {
		_, err := read(tc.file)
		if !errors.Is(err, tc.is) || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
	stop := errors.New("enough")
	if err := consuldata.Read(bytes.NewReader(whole), func(consuldata.Entry) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("got %v, want the callback's error", err)
	}
}

// A flipped bit is refused unless it changes no content, such as the distance of a match in a run of equal bytes.
func TestReadFlippedBits(t *testing.T) {
	whole := consuldatatest.Snapshot(consuldata.Entry{Key: "a", Flags: 7, Value: bytes.Repeat([]byte("v"), 4<<10)})
	want, err := read(whole)
	if err != nil {
		t.Fatal(err)
	}
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 1 << (i % 8)
		if got, err := read(flipped); err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("the snapshot is accepted with other keys after a bit of byte %d has flipped", i)
		}
	}
}

// FuzzRead checks that no input causes a panic, and that every accepted key can be stored.
func FuzzRead(f *testing.F) {
	f.Add([]byte(`[{"key":"a","flags":1,"value":"YQ=="}]`), []byte("\x81\xa9LastIndex\x05\x02\x83\xa3Key\xa1k\xa5Value\xc4\x01v\xa5Flags\x07"))
	f.Add([]byte("\xff\xfe[\x00]\x00"), []byte("\x80\x07\x92\xcb\x00\x00\x00\x00\x00\x00\x00\x00\xc7\x01\x05x"))
	f.Add([]byte(`[{"key":"a","namespace":"n"}]`), []byte("\x80\x00\x81\xa5Check\x81\xaaDefinition\x81\xa8Interval\x05\x11\x81\xaaCreateTime\xa1x"))
	f.Fuzz(func(t *testing.T, export, state []byte) {
		for _, file := range [][]byte{export, consuldatatest.Archive([]byte("{}"), state)} {
			_, _ = consuldata.ReadSnapshot(bytes.NewReader(file), func(*migrateproto.Key) error { return nil })
			got, _ := read(file) // an error is acceptable
			for _, e := range got {
				if e.Key == "" || len(e.Key) > 512 || len(e.Value) > 1<<20 {
					t.Errorf("%q cannot be stored", e.Key)
				}
			}
		}
	})
}
