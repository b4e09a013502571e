package rocketmqtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"
)

// Program is a Java program, one source file or the name of a class, with the jars of a version on its class path: an application of RocketMQ that uses its own
// client. It is not started; it ends with ctx, and on Linux with the test process. dir is the home directory that it sees: the client logs there.
func Program(ctx context.Context, version, source, dir string, args ...string) (*exec.Cmd, error) {
	lib, err := Fetch(ctx, version)
	if err != nil {
		return nil, err
	}
	java, err := Java()
	if err != nil {
		return nil, err
	}
	flags := append(quickJVM(), "-Xmx256m", "-Duser.home="+dir, "-cp", filepath.Join(lib, "*"), source)
	args = append(flags, args...)
	cmd := exec.CommandContext(ctx, java, args...)
	cmd.SysProcAttr = dieWithTest()
	cmd.WaitDelay = 10 * time.Second
	return cmd, nil
}

// adminTries is how often mqadmin is run while its requests time out. Their limit of 5 s cannot be set, and the first one loads Netty and the JSON
// parser within it, which takes longer on a busy machine.
const adminTries = 5

// Admin runs mqadmin, RocketMQ's own tool, on the cluster. What it prints is in the error, when it fails or says so.
func (c *Cluster) Admin(ctx context.Context, command string, args ...string) error {
	for try := 1; ; try++ {
		err := c.runAdmin(ctx, command, args)
		if err == nil || try == adminTries || !timedOut.MatchString(err.Error()) {
			return err
		}
	}
}

var timedOut = regexp.MustCompile(`Remoting(Timeout|Connect)Exception`)

func (c *Cluster) runAdmin(ctx context.Context, command string, args []string) error {
	args = append([]string{"org.apache.rocketmq.tools.command.MQAdminStartup", command, "-n", c.Namesrv()}, args...)
	cmd, err := Program(ctx, c.opts.Version, args[0], c.dir, args[1:]...)
	if err != nil {
		return err
	}
	cmd.Env = append(cmd.Environ(), "ROCKETMQ_HOME="+c.namesrv.dir)
	out, err := cmd.CombinedOutput()
	if err == nil && bytes.Contains(out, []byte("Exception")) {
		err = errors.New("it failed")
	}
	if err != nil {
		return fmt.Errorf("mqadmin %s: %w\n%s", command, err, out)
	}
	return nil
}
