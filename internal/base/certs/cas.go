package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

var errNoCertificate = errors.New("contains no PEM certificate")

// ErrEmptyDir means that a CA directory is the only source of CAs, and has none.
var ErrEmptyDir = errors.New("contains no readable PEM certificate")

// hashedName matches the names that openssl rehash gives to certificates.
var hashedName = regexp.MustCompile(`^[0-9a-f]{8}\.\d+$`)

// HasCAs reports whether a CA file or directory is configured.
func (f *Files) HasCAs() bool { return f.CAFile.Path != "" || f.CADir.Path != "" }

// readCAs reads the CA file and the CA directory. After an error, it still returns the CAs that it
// could read.
//
// A directory may also hold subdirectories and other users' keys, so a file in it that cannot be
// read is skipped. The exception is a CA that should admit clients, which must not vanish silently.
func (f *Files) readCAs(forClients bool) (all []*x509.Certificate, failure error) {
	if f.CAFile.Path != "" {
		var err error
		all, err = readCertificates(f.CAFile.Path)
		if err != nil {
			failure = f.CAFile.fail(err)
		}
	}
	paths, err := f.listDir(forClients)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			continue // opening a named pipe would block
		}
		more, unreadable := readCertificates(path)
		// deleting a CA leaves its link behind
		if forClients && err == nil && !errors.Is(unreadable, fs.ErrNotExist) {
			err = unreadable
		}
		all = append(all, more...)
	}
	if failure == nil && err != nil {
		failure = f.CADir.fail(err)
	}
	return all, failure
}

func (f *Files) listDir(onlyHashed bool) (paths []string, err error) {
	if f.CADir.Path == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(f.CADir.Path)
	for _, e := range entries {
		if !onlyHashed || hashedName.MatchString(e.Name()) {
			paths = append(paths, filepath.Join(f.CADir.Path, e.Name()))
		}
	}
	return paths, err
}

// CheckCAs returns an error if the CA file or the CA directory cannot be read.
func (f *Files) CheckCAs() error {
	_, err := f.readCAs(false)
	return err
}

// CAPaths returns the paths to watch for changes of the CAs. The directory itself changes when a CA
// is added or removed.
func (f *Files) CAPaths() []string {
	paths, _ := f.listDir(true) // loading the CAs reports the error
	return append([]string{f.CAFile.Path, f.CADir.Path}, paths...)
}

// ClientCAs returns the CAs whose certificates admit clients. There may be none.
func (f *Files) ClientCAs() ([]*x509.Certificate, error) {
	cas, err := f.readCAs(true)
	if err != nil {
		return nil, err
	}
	return cas, nil
}

// ClientCAPool is like ClientCAs, but requires at least one CA.
func (f *Files) ClientCAPool() (*x509.CertPool, error) {
	cas, err := f.ClientCAs()
	switch {
	case err != nil:
		return nil, err
	case cas == nil && f.CADir.Path != "":
		return nil, f.CADir.fail(fmt.Errorf("%s contains no CA with a hashed name: run openssl rehash %[1]s", f.CADir.Path))
	case cas == nil:
		return nil, f.CAFile.fail(fmt.Errorf("%s %w", f.CAFile.Path, errNoCertificate))
	}
	return addAll(x509.NewCertPool(), cas), nil
}

// Roots returns the CAs that verify servers. If none are configured it returns nil, which means the
// system's CAs. If addSystem is set, the system's CAs are trusted in addition to the given ones.
func (f *Files) Roots(addSystem bool) (*x509.CertPool, error) {
	if !f.HasCAs() {
		return nil, nil //nolint:nilnil // as in x509.VerifyOptions
	}
	cas, err := f.readCAs(false)
	switch {
	case err != nil:
		return nil, err
	case cas == nil && f.CAFile.Path != "":
		return nil, f.CAFile.fail(fmt.Errorf("%s %w", f.CAFile.Path, errNoCertificate))
	case addSystem:
		if system, err := x509.SystemCertPool(); err == nil {
			return addAll(system, cas), nil
		}
	case cas == nil:
		return nil, f.CADir.fail(fmt.Errorf("%s %w", f.CADir.Path, ErrEmptyDir))
	}
	return addAll(x509.NewCertPool(), cas), nil
}

func addAll(pool *x509.CertPool, cas []*x509.Certificate) *x509.CertPool {
	for _, ca := range cas {
		pool.AddCert(ca)
	}
	return pool
}
