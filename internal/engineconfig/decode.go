// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/go-viper/mapstructure/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile/hcltext"
)

// Decode merges HCL or JSON into f and returns the unknown keys. Its error describes every key that cannot be decoded.
func Decode(f *File, b []byte) (unknown []string, err error) {
	tree, _, err := parse(b)
	if err != nil {
		return nil, err
	}
	d := decoder{file: f}
	d.decode(tree)
	if len(d.errs) > 0 {
		return nil, combine(d.errs)
	}
	return d.unknown, nil
}

// parse reads HCL or JSON. places holds the positions of the keys.
func parse(b []byte) (tree map[string]any, places textfile.Value, err error) {
	places, err = hcltext.Parse(b)
	if err == nil {
		tree, err = hcltext.Map(b)
	}
	return tree, places, err
}

// A decoder merges the keys of one source into a File, as their rows specify. After an error it continues with the next key.
type decoder struct {
	file   *File
	source string

	unknown []string
	errs    []*problem.Cause
}

// decode merges a tree, which it changes.
func (d *decoder) decode(tree map[string]any) {
	d.normalize("", tree)
	for _, r := range table().rows {
		for _, former := range r.former {
			d.rename(tree, former, r)
		}
	}
	d.block("", tree)
	slices.Sort(d.unknown)
	for _, key := range d.unknown {
		if !hasGuard(key, harmless) {
			d.file.UnknownKeys = append(d.file.UnknownKeys, key)
		}
	}
}

// refuse records an error. why must not contain the value, which may be a secret.
func (d *decoder) refuse(key, why string) {
	d.errs = append(d.errs, &problem.Cause{Why: why, Field: key})
}

// normalize turns each single block into a map, because the HCL parser returns every block as a list. JSON that was converted from
// HCL does too, and as in Consul, such a list must have one element. It removes a value that should be a block and is not.
func (d *decoder) normalize(prefix string, tree map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		r := table().row(prefix + name)
		_, text := tree[name].(string)
		if !r.isBlock() || tree[name] == nil || (text && r.kind() == reflect.String) {
			continue
		}
		switch list := tree[name].(type) {
		case []map[string]any:
			tree[name] = mergeBlocks(list)
		case []any:
			if len(list) == 1 {
				tree[name] = list[0]
			}
		}
		if block, ok := tree[name].(map[string]any); ok {
			d.normalize(r.name+".", block)
		} else {
			d.refuse(r.name, fmt.Sprintf("%s is a block: use %s { … }", r.name, name))
			delete(tree, name)
		}
	}
}

// mergeBlocks keeps the last value of each key, and all nested blocks.
func mergeBlocks(blocks []map[string]any) map[string]any {
	merged := map[string]any{}
	for _, block := range blocks {
		for name, value := range block {
			earlier, _ := blocksOf(merged[name])
			more, _ := blocksOf(value)
			if len(earlier) > 0 && len(more) > 0 {
				value = slices.Concat(earlier, more)
			}
			merged[name] = value
		}
	}
	return merged
}

// rename moves a value from a former name to the current one, which must be at the top level. Security keys are left to
// securityValue, because a source may use several of their names.
func (d *decoder) rename(tree map[string]any, former string, r *row) {
	path := strings.Split(former, ".")
	name := path[len(path)-1]
	block := tree
	for _, outer := range path[:len(path)-1] {
		block, _ = block[outer].(map[string]any)
	}
	value, set := block[name]
	if !set || isSecurityKey(r.name) {
		return
	}
	delete(block, name)

	current, both := tree[r.name]
	first, formerIsList := value.([]any)
	second, currentIsList := current.([]any)
	conflict := fmt.Sprintf("%s and %s are the same key: keep one", former, r.name)
	switch {
	case !both:
		tree[r.name] = value
	case r.merge == appends && formerIsList && currentIsList:
		tree[r.name] = slices.Concat(first, second)
	case len(path) > 1 && d.file.Profile() == profile.Consul: // Consul prefers the name in its tls block
		tree[r.name] = value
	case len(path) > 1: // the error points to the name that Consul would ignore
		d.refuse(r.name, conflict)
	default:
		d.refuse(former, conflict)
	}
}

// block decodes the keys of a normalized block.
func (d *decoder) block(prefix string, block map[string]any) {
	d.adapt(prefix, block)
	for _, name := range slices.Sorted(maps.Keys(block)) {
		r := table().member(prefix, name)
		value := block[name]
		switch {
		case isSecurityKey(prefix + name):
			d.securityKey(prefix+name, value)
		case r.definitions != nil:
			d.definitions(r, value)
		case r.index == nil:
			d.unknown = append(d.unknown, prefix+name)
		case r.tolerant && !fits(r, value):
			d.unknown = append(d.unknown, r.name)
		case r.kind() != reflect.Struct:
			d.value(r, value)
		case value != nil:
			field := r.field(d.file)
			if field.Kind() == reflect.Pointer && field.IsNil() {
				field.Set(reflect.New(r.typ.Elem()))
			}
			inner, _ := value.(map[string]any) // normalize has removed anything else
			d.block(r.name+".", inner)
		}
	}
}

func (d *decoder) adapt(prefix string, block map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(block)) {
		r := table().member(prefix, name)
		if r.adapt == nil {
			continue
		}
		if err := r.adapt(d.file, block); err != nil {
			d.refuse(r.name, r.name+": "+err.Error())
			delete(block, name)
		}
	}
}

// definitions adds the blocks in value. As in Consul, those of several files add up.
func (d *decoder) definitions(r *row, value any) {
	blocks, ok := blocksOf(value)
	if !ok {
		d.refuse(r.name, r.name+" has to be a block, or a list of blocks")
	}
	list := r.definitions(&d.file.Definitions)
	for _, block := range blocks {
		*list = append(*list, Definition{Key: r.name, Source: d.source, Block: block})
	}
}

// value sets the field of an ordinary key.
func (d *decoder) value(r *row, value any) {
	field := r.field(d.file)
	earlier := reflect.ValueOf(field.Interface())
	if r.merge == appends || r.merge == replaces {
		field.SetZero()
	}
	unused, err := convert(field, value)
	if r.merge == appends {
		field.Set(reflect.AppendSlice(earlier, field))
	}
	for _, path := range unused {
		d.unknown = append(d.unknown, r.name+path)
	}
	d.typeErrors(r.name, err)
}

// securityKey decodes a top-level security key. As in Consul, case does not matter, and the lists of several files add up.
func (d *decoder) securityKey(key string, value any) {
	blocks, _ := blocksOf(value)
	for _, block := range blocks {
		for _, name := range slices.Sorted(maps.Keys(block)) {
			if r := table().member(key+".", name); r.kind() == reflect.Map { // the names in a map keep their case
				d.entries(r, name, block[name])
				delete(block, name)
			}
		}
	}
	walkLeaves(strings.ToLower(key), value, d.securityValue)
}

// entries adds to a map in a security block.
func (d *decoder) entries(r *row, name string, value any) {
	blocks, ok := blocksOf(value)
	if !ok {
		d.refuse(r.name, fmt.Sprintf("%s is a block: use %s { NAME = VALUE }", r.name, name))
	}
	for _, block := range blocks {
		if _, err := convert(r.field(d.file), block); err != nil {
			d.refuse(r.name, r.name+": the values must be strings")
			return
		}
	}
}

// securityValue stores one value of a security key. A value without a field, or of the wrong type, is not an error here, because
// an engine on loopback starts with it. It goes to OtherSecurityKeys, where File.enforce finds it.
func (d *decoder) securityValue(key string, value any) {
	if current := table().current[key]; isSecurityKey(current) {
		key = current
	}
	f := d.file
	r := table().row(key)
	text := fmt.Sprint(value)
	if r.index != nil && isSecurityKey(key) {
		if err := setText(f, r, text); err == nil {
			return
		}
	}
	switch {
	case hasGuard(key, harmless):
		d.unknown = append(d.unknown, key)
	case key == "acl_datacenter": // it enabled ACLs before Consul 1.4
		if text != "" {
			f.ACL.Enabled = cmp.Or(f.ACL.Enabled, new(true))
		}
	default:
		if f.OtherSecurityKeys == nil {
			f.OtherSecurityKeys = map[string]string{}
		}
		f.OtherSecurityKeys[key] = text
	}
}

// walkLeaves calls visit for each value below a key that is not a block.
func walkLeaves(key string, value any, visit func(key string, value any)) {
	switch v := value.(type) {
	case nil:
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			walkLeaves(key+"."+strings.ToLower(name), v[name], visit)
		}
	case []map[string]any:
		for _, block := range v {
			walkLeaves(key, block, visit)
		}
	case []any:
		for _, element := range v {
			walkLeaves(key, element, visit)
		}
	default:
		visit(key, value)
	}
}

// setText sets the field of a security key, or appends to it. On error, the field is unchanged.
func setText(f *File, r *row, text string) error {
	if r.kind() == reflect.Bool { // convert would take an empty string for false
		if _, err := strconv.ParseBool(text); err != nil {
			return err
		}
	}
	if r.kind() == reflect.String && r.merge == appends { // a list in a struct that must stay comparable
		text = strings.TrimSpace(r.field(f).String() + " " + text)
	}
	value := reflect.New(r.typ).Elem()
	if _, err := convert(value, text); err != nil {
		return err
	}
	if r.kind() == reflect.Slice {
		value = reflect.AppendSlice(r.field(f), value)
	}
	r.field(f).Set(value)
	return nil
}

// convert merges a parsed value into a field. For a list of blocks, it returns the unknown keys, such as [1].pth.
func convert(field reflect.Value, value any) (unused []string, err error) {
	var md mapstructure.Metadata
	dec, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Metadata: &md, Result: field.Addr().Interface(), TagName: "json", WeaklyTypedInput: true,
		MatchName: func(key, field string) bool { return key == field },
	})
	if err != nil {
		return nil, err
	}
	err = dec.Decode(value)
	return md.Unused, err
}

// typeErrors records the errors of convert, one for each element of a list or map, with the type that was expected.
func (d *decoder) typeErrors(key string, err error) {
	if err == nil {
		return
	}
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		for _, one := range joined.Unwrap() {
			d.typeErrors(key, one)
		}
		return
	}
	if e, ok := errors.AsType[*mapstructure.DecodeError](err); ok {
		key = dotted(key + e.Name())
	}
	var want reflect.Value
	if p, ok := errors.AsType[*mapstructure.ParseError](err); ok {
		want = p.Expected
	} else if u, ok := errors.AsType[*mapstructure.UnconvertibleTypeError](err); ok {
		want = u.Expected
	}
	if want.IsValid() {
		d.refuse(key, key+": must be "+textfile.Kind(want.Type()))
	} else {
		d.refuse(key, key+": this value has the wrong type")
	}
}

// combine returns one error with the reasons and remedies of all. Its other fields are those of the first.
func combine(errs []*problem.Cause) error {
	var why, next []string
	for _, e := range errs {
		why = append(why, e.Why)
		if !slices.Contains(next, e.Next) {
			next = append(next, e.Next)
		}
	}
	all := *errs[0]
	all.Why = strings.Join(why, "; ")
	all.Next = strings.Join(next, " ")
	return &all
}

// dotted formats a key's path as errors show it: stores.0.path.
func dotted(path string) string {
	return strings.ReplaceAll(strings.ReplaceAll(path, "[", "."), "]", "")
}
