//go:build !unix

package main

import (
	"errors"
	"io"
	"syscall"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

func dialSyslog(_, _ string) (io.WriteCloser, error) {
	return nil, errors.New("this system has no syslog")
}

func newSession() (*syscall.SysProcAttr, error) {
	return nil, errors.New("this system has no daemons; install a service instead")
}

// dropRoot does nothing, because a service's account is configured in the system.
func dropRoot(*config.Config, bool, func() error) (warning string, err error) { return "", nil }
