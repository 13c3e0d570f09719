// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package pattern bounds the regular expressions that clients send. A short expression can stand for a program of
// hundreds of megabytes, so its size is estimated before it is compiled.
package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

const (
	maxBytes = 4 << 10
	// maxSize is in instructions of the compiled program, which has a copy of x for each repetition of x{n}.
	maxSize = 10_000
	// maxFoldedRanges bounds character ranges beyond ASCII in an expression that ignores case. The parser visits each of
	// their characters, which takes milliseconds per range.
	maxFoldedRanges = 4
)

var (
	ignoresCase = lazyregexp.New(`\(\?[a-zA-Z-]*i`)
	wideRange   = lazyregexp.New(`-(?:\\x\{|[^\x00-\x7f])`)
)

// A Budget applies the limits to the sum of several expressions. The zero value is ready.
type Budget struct{ bytes, foldedRanges, size int }

// Add returns the estimated size of an expression's program, or an error if it is invalid or exceeds a limit.
func (b *Budget) Add(text string) (int, error) {
	if b.bytes += len(text); b.bytes > maxBytes {
		return 0, fmt.Errorf("it has %d bytes, the limit is %d: shorten it", b.bytes, maxBytes)
	}
	if ignoresCase.MatchString(text) {
		b.foldedRanges += len(wideRange.Compiled().FindAllStringIndex(text, -1))
		if b.foldedRanges > maxFoldedRanges {
			return 0, fmt.Errorf("it ignores case in %d ranges beyond ASCII, the limit is %d: remove (?i)", b.foldedRanges, maxFoldedRanges)
		}
	}
	re, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return 0, err
	}
	n := size(re)
	if b.size += n; b.size > maxSize {
		return 0, fmt.Errorf("its repetitions expand to more than %d steps: use * or + instead of counts", maxSize)
	}
	return n, nil
}

// size stops counting somewhat above maxSize.
func size(re *syntax.Regexp) int {
	n := 1 + len(re.Rune)
	if re.Op == syntax.OpCharClass { // one instruction, with a table
		n = 1 + len(re.Rune)/32
	}
	for _, sub := range re.Sub {
		n = min(n+size(sub), maxSize+1)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}

// Compile is regexp.Compile within the limits.
func Compile(text string) (*regexp.Regexp, error) {
	if _, err := new(Budget).Add(text); err != nil {
		return nil, err
	}
	return regexp.Compile(text)
}
