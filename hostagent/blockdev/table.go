// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"bufio"
	"fmt"
	"io"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf8"
)

// Table writes lsblk's default table, byte for byte as in a UTF-8 locale. width is the terminal's width, or 0 for no
// limit. Mount points that do not fit are wrapped, never truncated. Unlike lsblk, Table does not wrap the other
// columns.
func Table(w io.Writer, devices []Device, width int) error {
	rows := []row{{columns: headings, points: []string{"MOUNTPOINTS"}}}
	for _, n := range Tree(devices) {
		rows = appendRows(rows, n, "", "", "")
	}
	widths := minimalWidths
	for _, r := range rows {
		for i, c := range r.columns {
			widths[i] = max(widths[i], utf8.RuneCountInString(c))
		}
	}
	room := 0
	if width > 0 {
		used := len(headings)
		for _, w := range widths {
			used += w
		}
		room = max(width-used, len("MOUNTPOINTS"))
	}
	out := bufio.NewWriter(w)
	for _, r := range rows {
		r.write(out, widths, room)
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("printing devices: %w", err)
	}
	return nil
}

var headings = [6]string{"NAME", "MAJ:MIN", "RM", "SIZE", "RO", "TYPE"}

// minimalWidths matches lsblk. Most sizes have at most five characters, so successive tables line up.
var minimalWidths = [len(headings)]int{3: 5}

// rightAligned marks the numeric columns. MAJ:MIN is aligned at its colon.
var rightAligned = [len(headings)]bool{2: true, 3: true, 4: true}

type row struct {
	columns [len(headings)]string
	points  []string
	// below fills the name column of continuation lines with the tree branches that pass through them.
	below string
}

// appendRows appends the rows of a node and its descendants. branch is drawn before the name, and stem on the node's
// subsequent lines. trunk holds the branches of the ancestors and precedes both.
func appendRows(rows []row, n Node, trunk, branch, stem string) []row {
	d := n.Device
	below := trunk + stem
	if len(n.Children) > 0 {
		below += "│ "
	}
	rows = append(rows, row{
		columns: [...]string{
			trunk + branch + printable(d.Name), fmt.Sprintf("%3d:%-3d", d.Major, d.Minor), bit(d.Removable),
			HumanSize(d.Size), bit(d.ReadOnly), d.Type,
		},
		points: d.MountPoints,
		below:  below,
	})
	for i, c := range n.Children {
		if i < len(n.Children)-1 {
			rows = appendRows(rows, c, trunk+stem, "├─", "│ ")
		} else {
			rows = appendRows(rows, c, trunk+stem, "└─", "  ")
		}
	}
	return rows
}

func (r row) write(out *bufio.Writer, widths [len(headings)]int, room int) {
	points := wrap(r.points, room)
	if len(points) == 0 {
		points = []string{""}
	}
	for line, point := range points {
		for i, cell := range r.columns {
			if line > 0 {
				cell = ""
				if i == 0 {
					cell = r.below
				}
			}
			padding := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if rightAligned[i] {
				cell = padding + cell
			} else {
				cell += padding
			}
			// A bufio.Writer keeps its first error for Flush.
			_, _ = out.WriteString(cell + " ")
		}
		_, _ = out.WriteString(point + "\n")
	}
}

// wrap splits mount points into lines of at most room characters. Zero means no limit.
func wrap(points []string, room int) []string {
	var lines []string
	for _, p := range points {
		p = printable(p)
		for room > 0 && utf8.RuneCountInString(p) > room {
			head := string([]rune(p)[:room])
			lines = append(lines, head)
			p = p[len(head):]
		}
		lines = append(lines, p)
	}
	return lines
}

// printable escapes control characters and invalid UTF-8 as \xNN, as lsblk does, so that untrusted names cannot control
// the terminal.
func printable(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		if r == utf8.RuneError && n <= 1 || r < ' ' || r == 0x7f || r >= 0x80 && r < 0xa0 {
			for _, c := range []byte(s[i : i+n]) {
				fmt.Fprintf(&b, `\x%02x`, c)
			}
		} else {
			b.WriteString(s[i : i+n])
		}
		i += n
	}
	return b.String()
}

func bit(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// Node is a device in the tree, with its partitions and holders as children.
type Node struct {
	Device *Device
	// Parent is the parent device at this position in the tree, or nil for a root.
	Parent   *Device
	Children []Node
}

// Tree arranges devices as lsblk prints them. The children of a device are its partitions and holders, in the order of
// devices. A device with several parents (a RAID array, a multipath map) appears under each of them. The roots are the
// devices without parents.
func Tree(devices []Device) []Node {
	position := make(map[string]int, len(devices))
	for i := range devices {
		position[devices[i].KName] = i
	}
	var roots []Node
	for i := range devices {
		if len(devices[i].Parents) == 0 {
			roots = append(roots, buildNode(devices, position, i, nil, nil))
		}
	}
	return roots
}

// buildNode builds the subtree of one device. The parameter above holds the device's ancestors, to break the cycles
// that sysfs can show while a device stack is being rebuilt.
func buildNode(devices []Device, position map[string]int, at int, parent *Device, above []int) Node {
	d := &devices[at]
	n := Node{Device: d, Parent: parent}
	above = append(slices.Clone(above), at)
	var below []int
	for _, name := range slices.Concat(d.Partitions, d.Holders) {
		if i, ok := position[name]; ok && !slices.Contains(above, i) {
			below = append(below, i)
		}
	}
	slices.Sort(below)
	for _, i := range slices.Compact(below) {
		n.Children = append(n.Children, buildNode(devices, position, i, d, above))
	}
	return n
}

// HumanSize formats a size as lsblk does: "64M", "54.7M", "0B". The fraction is truncated to thousandths and then
// rounded to tenths, so one byte less than 1 MiB is "1024K".
func HumanSize(bytes uint64) string {
	shift, suffix := 0, byte('B')
	for _, s := range []byte("KMGTPE") {
		if bytes>>(shift+10) == 0 {
			break
		}
		shift += 10
		suffix = s
	}
	if shift == 0 {
		return fmt.Sprintf("%d%c", bytes, suffix)
	}
	whole, rest := bytes>>shift, bytes&(1<<shift-1)
	hi, lo := bits.Mul64(rest, 1000) // the product can exceed 64 bits for exbibytes
	thousandths, _ := bits.Div64(hi, lo, 1<<shift)
	tenths := (thousandths + 50) / 100
	if tenths == 10 {
		whole, tenths = whole+1, 0
	}
	if tenths == 0 {
		return fmt.Sprintf("%d%c", whole, suffix)
	}
	return fmt.Sprintf("%d.%d%c", whole, tenths, suffix)
}
