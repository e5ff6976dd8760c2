// The parts of Node.js that the examples use. Debian's nodejs has these types, but other builds of it do not.

declare var console: { log(line: string): void; error(line: string): void };
declare var process: { argv: string[]; env: Record<string, string | undefined>; exit(code: number): never };

interface Buffer {
  toString(): string;
}
