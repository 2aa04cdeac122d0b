import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.s3a.S3AFileSystem;
import org.apache.hadoop.fs.s3a.commit.magic.MagicS3GuardCommitter;
import org.apache.hadoop.mapreduce.*;
import org.apache.hadoop.mapreduce.lib.output.FileOutputFormat;
import org.apache.hadoop.mapreduce.lib.output.TextOutputFormat;
import org.apache.hadoop.mapreduce.task.TaskAttemptContextImpl;
import org.junit.Test;

/** A job whose tasks leave their files as unfinished multipart uploads, which the job's commit completes. */
public class MagicCommitter {
  static final String LINE = "x".repeat(999);
  static final int LINES_PER_TASK_NUMBER = 3000;
  static final int COMMITTED_TASKS = 3;

  final Configuration settings = new Configuration();

  @Test
  public void onlyCommittedTasksLeaveFiles() throws Exception {
    Path output = new Path(settings.get("fs.contract.test.fs.s3a") + "table/day=1 2");
    Path parts = new Path(output, "part*");
    settings.set(FileOutputFormat.OUTDIR, output.toString());
    settings.set("fs.s3a.committer.name", "magic");
    S3AFileSystem files = (S3AFileSystem) output.getFileSystem(settings);
    OutputCommitter job = new TextOutputFormat<String, String>().getOutputCommitter(task(0));
    assertTrue(job instanceof MagicS3GuardCommitter);

    job.setupJob(task(0));
    for (int number = 0; number < COMMITTED_TASKS; number++) {
      write(number).commitTask(task(number));
    }
    write(COMMITTED_TASKS).abortTask(task(COMMITTED_TASKS));
    write(COMMITTED_TASKS + 1); // this task dies
    assertEquals(0, files.globStatus(parts).length);
    job.commitJob(task(0));

    FileStatus[] written = files.globStatus(parts);
    assertEquals(COMMITTED_TASKS, written.length);
    for (int number = 0; number < COMMITTED_TASKS; number++) {
      try (var stream = files.open(written[number].getPath())) {
        String expected = (LINE + "\n").repeat(number * LINES_PER_TASK_NUMBER);
        assertTrue("the content differs", expected.equals(new String(stream.readAllBytes())));
      }
    }
    assertEquals(0, files.listMultipartUploads("table").size());
    files.delete(output.getParent(), true);
  }

  TaskAttemptContext task(int number) {
    return new TaskAttemptContextImpl(settings, new TaskAttemptID("1", 1, TaskType.MAP, number, 0));
  }

  /** Writes a task's file, and returns the task's committer. */
  OutputCommitter write(int number) throws Exception {
    TaskAttemptContext task = task(number);
    var format = new TextOutputFormat<String, String>();
    OutputCommitter committer = format.getOutputCommitter(task);
    committer.setupTask(task);
    var writer = format.getRecordWriter(task);
    for (int line = 0; line < number * LINES_PER_TASK_NUMBER; line++) {
      writer.write(null, LINE);
    }
    writer.close(task);
    return committer;
  }
}
