import type { ComponentChildren } from 'preact'

interface Props {
  titles: readonly string[]
  class?: string
  /** The rows. */
  children: ComponentChildren
}

/** A table that scrolls sideways on a narrow screen. */
export function Table({ titles, children, ...table }: Props) {
  return (
    <div class="scroll">
      <table {...table}>
        <thead>
          <tr>
            {titles.map((title) => (
              <th key={title} scope="col">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  )
}
