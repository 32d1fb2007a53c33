/** How `hearsayd` was started, so that advice can fit that. */
import * as z from 'zod'
import { flag, text } from './fields.ts'

export const Launch = z.strictObject({
  systemd: flag.describe('Whether it runs as a service of systemd.'),
  settingsFile: text.exactOptional(),
  overridden: z
    .array(z.strictObject({ setting: text, variable: text }))
    .describe('The settings of that file to which the environment gives another value.'),
})
export type Launch = z.infer<typeof Launch>
