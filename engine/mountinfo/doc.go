// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package mountinfo reads /proc/self/mountinfo and finds the mount that contains a path. It describes mounts as lsblk
// and cgroup's io.max do: by mount point, source and MAJ:MIN.
//
// The kernel's table is a tree, not a list. A later mount on /srv hides an earlier one on /srv/data, so the longest
// prefix can select a mount that no path reaches. [Table.Of] walks the tree by mount ID and parent ID, as the kernel
// does.
//
// The package writes nothing, and reads only the table and the symbolic links in a path. It blocks on a hung disk only
// if it must read such a link from that disk.
package mountinfo
