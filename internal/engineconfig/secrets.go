// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// A secret KEY can also be set as KEY_file, a path, or as KEY_env, the name of an environment variable. These are separate keys
// rather than forms of the value, because such a value could not be told from the secret itself.
const (
	fileSuffix = "_file"
	envSuffix  = "_env"

	maxSecretFile = 4 << 10
)

// secretOf returns the key of the secret that a key refers to, or the empty string.
func secretOf(key string) string {
	for _, suffix := range []string{fileSuffix, envSuffix} {
		if secret, ok := strings.CutSuffix(key, suffix); ok && table().row(cmp.Or(table().current[secret], secret)).secret {
			return secret
		}
	}
	return ""
}

// readSecrets replaces the references to secrets in a tree with the secrets. Its errors contain no secret.
func (d *decoder) readSecrets(prefix string, tree map[string]any, getenv func(string) string) {
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		key := prefix + name
		value := tree[name]
		if secretOf(key) == "" {
			blocks, _ := blocksOf(value)
			for _, block := range blocks {
				d.readSecrets(key+".", block, getenv)
			}
			continue
		}
		delete(tree, name)
		target := strings.TrimPrefix(secretOf(key), prefix)
		if _, set := tree[target]; set {
			d.errs = append(d.errs, &problem.Cause{Why: key + ": the secret is set twice", Field: key,
				Next: fmt.Sprintf("Keep one of %[1]s, %[1]s%[2]s and %[1]s%[3]s.", target, fileSuffix, envSuffix)})
			continue
		}
		secret, err := readSecret(value, strings.HasSuffix(name, fileSuffix), getenv)
		if err != nil {
			d.errs = append(d.errs, &problem.Cause{Why: fmt.Sprintf("%s: %v", key, err), Field: key,
				Next: "Provide the secret to the engine's process, or correct the key."})
			continue
		}
		tree[target] = secret
	}
}

// readSecret reads a file or a variable. An error does not repeat the reference, which may be a secret that was written by mistake.
func readSecret(reference any, isFile bool, getenv func(string) string) (string, error) {
	name, _ := reference.(string)
	secret, empty := "", "the environment variable is not set, or is empty"
	switch {
	case name == "":
		return "", errors.New("must be a string that is not empty")
	case isFile:
		text, err := textfile.ReadKeys(name, maxSecretFile)
		if failed, ok := errors.AsType[*os.PathError](err); ok {
			return "", fmt.Errorf("the file cannot be read: %w", failed.Err)
		}
		if err != nil {
			return "", err
		}
		secret, empty = string(text), "the file is empty"
	default:
		secret = getenv(name)
	}
	secret = strings.TrimSpace(secret)
	if secret == "" {
		return "", errors.New(empty)
	}
	return secret, nil
}
