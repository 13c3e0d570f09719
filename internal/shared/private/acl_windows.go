// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package private

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Restrict reserves a directory that the caller has just created for this process's user, the system and the
// administrators. Its files inherit that.
func Restrict(path string) error {
	if err := restrict(path); err != nil {
		return &fs.PathError{Op: "restrict access to", Path: path, Err: err}
	}
	return nil
}

// CreateTemp is like os.CreateTemp with the pattern prefix + "*", but the file is restricted from the start.
func CreateTemp(dir, prefix string) (*os.File, error) {
	path := filepath.Join(dir, prefix+strconv.FormatUint(rand.Uint64(), 10))
	handle, err := create(path)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

func create(path string) (windows.Handle, error) {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return 0, err
	}
	attributes, err := Attributes()
	if err != nil {
		return 0, err
	}
	const access, share = windows.GENERIC_READ | windows.GENERIC_WRITE, windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE
	return windows.CreateFile(name, access, share, attributes, windows.CREATE_NEW, windows.FILE_ATTRIBUTE_NORMAL, 0)
}

// Attributes returns the attributes with which CreateFile creates a file that is restricted from the start. Restrict cannot
// revoke a handle that another user has opened in the meantime.
func Attributes() (*windows.SecurityAttributes, error) {
	descriptor, err := ownDescriptor()
	if err != nil {
		return nil, err
	}
	return &windows.SecurityAttributes{Length: uint32(unsafe.Sizeof(windows.SecurityAttributes{})), SecurityDescriptor: descriptor}, nil
}

func ownDescriptor() (*windows.SECURITY_DESCRIPTOR, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	return windows.SecurityDescriptorFromString("D:P(A;OICI;FA;;;" + user.User.Sid.String() + ")(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)")
}

func restrict(path string) error {
	descriptor, err := ownDescriptor()
	if err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return err
	}
	const (
		share       = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
		directories = windows.FILE_FLAG_BACKUP_SEMANTICS
	)
	handle, err := windows.CreateFile(name, windows.READ_CONTROL|windows.WRITE_DAC, share, nil, windows.OPEN_EXISTING, directories, 0)
	if err != nil {
		return err
	}
	// Unlike SetNamedSecurityInfo, this neither merges nor propagates entries. A new directory has no files yet.
	err = windows.SetKernelObjectSecurity(handle, windows.DACL_SECURITY_INFORMATION|windows.PROTECTED_DACL_SECURITY_INFORMATION, descriptor)
	return errors.Join(err, windows.CloseHandle(handle))
}

// Perm expresses the access control list of the file at path as permissions: 0600, plus 0044 if others may read it, and 0022 if
// they may change it. Others are all but its owner, this process's user, the system and the administrators. Entries that deny
// access are not considered.
func Perm(path string, info fs.FileInfo) (fs.FileMode, error) {
	granted, err := grantedToOthers(path)
	if err != nil {
		return 0, &fs.PathError{Op: "read the access control list of", Path: path, Err: err}
	}
	const (
		everything  = windows.GENERIC_ALL | windows.WRITE_DAC | windows.WRITE_OWNER
		deleteChild = 0x40 // FILE_DELETE_CHILD
	)
	reading := windows.ACCESS_MASK(everything | windows.GENERIC_READ | windows.FILE_READ_DATA)
	changing := windows.ACCESS_MASK(everything | windows.DELETE)
	if info.IsDir() {
		changing |= deleteChild // as with the sticky bit, adding a file replaces none
	} else {
		changing |= windows.GENERIC_WRITE | windows.FILE_WRITE_DATA | windows.FILE_APPEND_DATA
	}
	perm := fs.FileMode(0o600)
	if granted&reading != 0 {
		perm |= 0o044
	}
	if granted&changing != 0 {
		perm |= 0o022
	}
	return perm, nil
}

func grantedToOthers(path string) (granted windows.ACCESS_MASK, err error) {
	descriptor, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION|windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return 0, err
	}
	list, _, err := descriptor.DACL()
	if err != nil || list == nil { // without a list, everyone has full access
		return windows.GENERIC_ALL, nil //nolint:nilerr // the error means that there is no list
	}
	owner, _, err := descriptor.Owner()
	if err != nil {
		return 0, err
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return 0, err
	}
	trusted := []windows.WELL_KNOWN_SID_TYPE{windows.WinLocalSystemSid, windows.WinBuiltinAdministratorsSid, windows.WinCreatorOwnerRightsSid}
	for i := range uint32(list.AceCount) {
		var entry *windows.ACCESS_ALLOWED_ACE
		if err := windows.GetAce(list, i, &entry); err != nil {
			return 0, err
		}
		if entry.Header.AceType == windows.ACCESS_DENIED_ACE_TYPE || entry.Header.AceFlags&windows.INHERIT_ONLY_ACE != 0 {
			continue
		}
		if entry.Header.AceType == windows.ACCESS_ALLOWED_ACE_TYPE { // any other type counts as an entry for others
			who := (*windows.SID)(unsafe.Pointer(&entry.SidStart))
			if who.Equals(user.User.Sid) || owner != nil && who.Equals(owner) || slices.ContainsFunc(trusted, who.IsWellKnown) {
				continue
			}
		}
		granted |= entry.Mask
	}
	return granted, nil
}

// Command returns the command with which a user makes a file private.
func Command(path string, perm fs.FileMode) string {
	access := "F"
	if perm&0o100 != 0 { // a directory
		access = "(OI)(CI)F"
	}
	return fmt.Sprintf(`icacls "%s" /inheritance:r /grant:r "%s:%s"`, path, os.Getenv("USERNAME"), access)
}

// Provided is false: Perm already disregards the system and administrators.
func Provided(fs.FileInfo) bool { return false }
