/** That of package.json, as a test checks. It is not read from there: a bundled application has no such file, or its own. */
export const VERSION: string = '0.10.0'

/** Some months before the release. A clock that shows an earlier date has not been set. */
export const EARLIEST_DATE = Date.UTC(2026, 0)
