/** Raises the timeout of every wait to 30 minutes: emulation takes 30 times as long as the host. */
process.env['HEARSAY_TEST_WAIT_MS'] ??= '1800000'
